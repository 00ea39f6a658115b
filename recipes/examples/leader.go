// An election and a fenced write in Go. Exits when it no longer leads, for a service manager to restart it.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"path"
	"strings"
	"time"

	"github.com/samuel/go-zookeeper/zk"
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

func connect(servers, caFile, user, passwordFile string) (*zk.Conn, error) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(caFile))) {
		return nil, fmt.Errorf("%s holds no certificate", caFile)
	}
	dial := func(network, address string, _ time.Duration) (net.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: 3 * time.Second}, network, address, config)
	}
	conn, _, err := zk.Connect(strings.Split(servers, ","), 10*time.Second,
		zk.WithDialer(dial), zk.WithHostProvider(&byName{}))
	if err != nil {
		return nil, err
	}
	password := strings.TrimSpace(string(must(os.ReadFile(passwordFile))))
	return conn, conn.AddAuth("digest", []byte(user+":"+password))
}

func disconnected(err error) bool {
	var network net.Error
	return err == zk.ErrConnectionClosed || err == zk.ErrNoServer || errors.As(err, &network)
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

func main() {
	if len(os.Args) != 6 {
		log.Fatal("Usage: leader SERVERS CA_FILE USER PASSWORD_FILE PATH")
	}
	conn := must(connect(os.Args[1], os.Args[2], os.Args[3], os.Args[4]))
	root, acl := os.Args[5], zk.WorldACL(zk.PermAll)
	for _, name := range []string{root, root + "/election", root + "/state"} {
		if _, err := conn.Create(name, nil, 0, acl); err != nil && err != zk.ErrNodeExists {
			log.Fatalf("%s: %v", name, err)
		}
	}
	node := must(conn.Create(root+"/election/latch-", []byte(must(os.Hostname())),
		zk.FlagEphemeral|zk.FlagSequence, acl))
	err := await(conn, node)
	if err == nil {
		err = lead(conn, node, root+"/state")
	}
	conn.Close()
	log.Fatal("no longer the leader: ", err)
}
