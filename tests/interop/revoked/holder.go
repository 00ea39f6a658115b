// go-zookeeper as test_revoked.py describes it.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/go-zookeeper/zk"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	names := map[zk.State]string{zk.StateDisconnected: "SUSPENDED", zk.StateHasSession: "RECONNECTED",
		zk.StateExpired: "LOST"}
	for args := os.Args[1:]; len(args) > 0; args = args[3:] {
		path := args[2]
		conn, _, err := zk.Connect(args[:1], 10*time.Second, zk.WithLogger(log.New(io.Discard, "", 0)),
			zk.WithEventCallback(func(event zk.Event) {
				if name, known := names[event.State]; known {
					fmt.Println(path, name)
				}
			}))
		check(err)
		check(conn.AddAuth("digest", []byte(args[1])))
		check(zk.NewLock(conn, path, zk.WorldACL(zk.PermAll)).Lock())
		fmt.Println(path, "HELD")
	}
	select {}
}
