// Exercises a server through github.com/samuel/go-zookeeper, the client that Vault, Traefik and
// others were built on. Usage: go_client HOST:PORT. Prints one line a check, "ok" or "not ok".
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

const patience = 30 * time.Second

func check(what string, good bool, details ...any) {
	if good {
		fmt.Println("ok", what)
	} else {
		fmt.Println("not ok", what, details)
	}
}

func connect(server string) *zk.Conn {
	conn, _, err := zk.Connect([]string{server}, patience, zk.WithLogger(log.New(io.Discard, "", 0)))
	if err != nil {
		log.Fatal(err)
	}
	return conn
}

func authentication(server string) {
	owner, stranger := connect(server), connect(server)
	defer owner.Close()
	defer stranger.Close()
	err := owner.AddAuth("digest", []byte("ann:secret"))
	check("AddAuth returns", err == nil, err)
	_, err = owner.Create("/private", []byte("x"), 0, zk.DigestACL(zk.PermAll, "ann", "secret"))
	check("create with a digest ACL", err == nil, err)
	data, _, err := owner.Get("/private")
	check("the owner reads", err == nil && string(data) == "x", data, err)
	err = stranger.AddAuth("digest", []byte("ann:wrong"))
	_, _, denied := stranger.Get("/private")
	check("a wrong password does not read", err == nil && denied == zk.ErrNoAuth, err, denied)
	err = stranger.AddAuth("unknown", nil)
	check("an unknown scheme fails", err == zk.ErrAuthFailed, err)
}

func operations(server string) {
	conn := connect(server)
	defer conn.Close()
	open := zk.WorldACL(zk.PermAll)
	_, _, events, err := conn.ExistsW("/app")
	check("exists leaves a watch", err == nil, err)
	results, err := conn.Multi(
		&zk.CreateRequest{Path: "/app", Acl: open},
		&zk.CreateRequest{Path: "/app/n", Acl: open, Flags: zk.FlagSequence | zk.FlagEphemeral},
		&zk.SetDataRequest{Path: "/app", Data: []byte("v"), Version: 0})
	check("multi", err == nil && results[1].String == "/app/n0000000000", results, err)
	event := <-events
	check("the watch fires", event.Type == zk.EventNodeCreated && event.Path == "/app", event)
	children, stat, err := conn.Children("/app")
	check("children", err == nil && len(children) == 1 && stat.Version == 1, children, stat, err)
	_, err = conn.Set("/app", nil, 0)
	check("a stale version fails", err == zk.ErrBadVersion, err)
	lock := zk.NewLock(conn, "/lock", open)
	locked := lock.Lock()
	unlocked := lock.Unlock()
	check("lock and unlock", locked == nil && unlocked == nil, locked, unlocked)
}

func monitoring(server string) {
	check("FLWRuok", zk.FLWRuok([]string{server}, patience)[0])
	stats, good := zk.FLWSrvr([]string{server}, patience)
	s := stats[0]
	check("FLWSrvr", good && s.Mode == zk.ModeStandalone && s.NodeCount > 4 && s.Received > 0 &&
		!s.BuildTime.IsZero(), *s)
}

func main() {
	authentication(os.Args[1])
	operations(os.Args[1])
	monitoring(os.Args[1])
	fmt.Println("done")
}
