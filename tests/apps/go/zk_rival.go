// zk_rival HOST:PORT: contends with go-zookeeper's Lock. tests/interop/test_one_lock.py describes its input and output.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/go-zookeeper/zk"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	conn, _, err := zk.Connect(os.Args[1:], time.Minute, zk.WithLogInfo(false))
	must(err)
	drops := map[string]chan bool{}
	for {
		var verb, id, recipe, path string
		if _, err := fmt.Scan(&verb, &id, &recipe, &path); err != nil {
			return
		}
		if verb == "drop" {
			close(drops[id])
			continue
		}
		dropped := make(chan bool)
		drops[id] = dropped
		go func() {
			lock := zk.NewLock(conn, path, zk.WorldACL(zk.PermAll))
			must(lock.Lock())
			fmt.Println("holds", id)
			<-dropped
			must(lock.Unlock())
		}()
	}
}
