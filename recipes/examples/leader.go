// An election and a fenced write in Go. Exits when it loses its session, for a service manager to restart it.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/go-zookeeper/zk"
)

// byName tries the servers in turn. The default resolves their names, which TLS needs for checking certificates.
type byName struct {
	servers        []string
	next, attempts int
}

func (h *byName) Init(servers []string) error { h.servers = servers; return nil }
func (h *byName) Len() int                    { return len(h.servers) }
func (h *byName) Connected()                  { h.attempts = 0 }
func (h *byName) Next() (server string, pause bool) {
	h.next = (h.next + 1) % h.Len()
	h.attempts++
	return h.servers[h.next], h.attempts > h.Len()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// dialer reads the files for each connection, so that a renewed certificate needs no restart.
func dialer(caFile, certFile string) zk.Dialer {
	return func(network, address string, _ time.Duration) (net.Conn, error) {
		plain := &net.Dialer{Timeout: 3 * time.Second}
		if caFile == "" {
			return plain.Dial(network, address)
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		if !config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(caFile))) {
			log.Fatalf("%s holds no certificate", caFile)
		}
		if certFile != "" {
			config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(certFile, certFile))}
		}
		return tls.DialWithDialer(plain, network, address, config)
	}
}

// A new session would have no node in the election, and would log in with the old password.
func exitOnExpiry(event zk.Event) {
	if event.State == zk.StateExpired {
		log.Fatal("no longer the leader or a standby: the session has expired")
	}
}

func connect(servers, caFile, certFile string) *zk.Conn {
	seconds := 10
	if text := os.Getenv("SESSION_SECONDS"); text != "" {
		seconds = must(strconv.Atoi(text))
	}
	conn, _, err := zk.Connect(strings.Split(servers, ","), time.Duration(seconds)*time.Second,
		zk.WithDialer(dialer(caFile, certFile)), zk.WithHostProvider(&byName{}),
		zk.WithEventCallback(exitOnExpiry))
	return must(conn, err)
}

func disconnected(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return err == zk.ErrConnectionClosed || err == zk.ErrNoServer || network
}

// await returns when no contender is ahead of node. zk.Lock would do that, but hides the node that fencing needs.
func await(conn *zk.Conn, node string) error {
	number := func(name string) string { return name[strings.LastIndex(name, "-")+1:] }
	for {
		names, _, changed, err := conn.ChildrenW(path.Dir(node))
		if disconnected(err) {
			continue
		}
		first := true
		for _, name := range names {
			first = first && number(name) >= number(node)
		}
		if err != nil || first {
			return err
		}
		<-changed
	}
}

func lead(conn *zk.Conn, node, state string) error {
	_, stat, err := conn.Get(node)
	if err != nil {
		return err
	}
	// Every later leader has a higher token. Send it with each write to another store.
	token := stat.Czxid
	for {
		time.Sleep(time.Second)
		// While disconnected, start no work: another process may lead by now.
		if conn.State() != zk.StateHasSession {
			log.Print("disconnected; waiting")
			continue
		}
		// The server applies the write only if our node still exists. After a disconnect it may or may not
		// have been applied. This one is safe to repeat.
		_, err := conn.Multi(&zk.CheckVersionRequest{Path: node, Version: -1},
			&zk.SetDataRequest{Path: state, Data: []byte(fmt.Sprint(token)), Version: -1})
		if err == nil {
			fmt.Println("wrote with token", token)
		} else if !disconnected(err) {
			return err
		}
	}
}

func contend(conn *zk.Conn, user, passwordFile, root string) error {
	if user != "" {
		password := strings.TrimSpace(string(must(os.ReadFile(passwordFile))))
		if err := conn.AddAuth("digest", []byte(user+":"+password)); err != nil {
			return fmt.Errorf("logging in as %s: %w", user, err)
		}
	}
	acl := zk.WorldACL(zk.PermAll)
	for _, name := range []string{root, root + "/election", root + "/state"} {
		if _, err := conn.Create(name, nil, 0, acl); err != nil && err != zk.ErrNodeExists {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	// The fence needs a name that nobody else will get. A number alone comes up again after a restore.
	node, err := conn.CreateProtectedEphemeralSequential(root+"/election/latch-", []byte(must(os.Hostname())), acl)
	if err == nil {
		err = await(conn, node)
	}
	if err == nil {
		err = lead(conn, node, root+"/state")
	}
	return err
}

func main() {
	if len(os.Args) != 6 && len(os.Args) != 7 {
		log.Fatal("Usage: leader SERVERS CA_FILE USER PASSWORD_FILE PATH [CERT_FILE]")
	}
	args := append(os.Args[1:], "")
	stop, failed := make(chan os.Signal, 1), make(chan error)
	signal.Notify(stop, syscall.SIGTERM, os.Interrupt)
	conn := connect(args[0], args[1], args[5])
	go func() { failed <- contend(conn, args[2], args[3], args[4]) }()
	// Closing the session resigns.
	select {
	case <-stop:
		conn.Close()
	case err := <-failed:
		conn.Close()
		log.Fatal("no longer the leader or a standby: ", err)
	}
}
