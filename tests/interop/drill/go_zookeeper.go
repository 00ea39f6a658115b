// go-zookeeper in the drill; test_drill.py describes its input and output.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// The library fails calls while it has no connection.
func persist(call func() error) {
	for err := call(); err != nil; err = call() {
		if err != zk.ErrNoServer && err != zk.ErrConnectionClosed {
			log.Fatal(err)
		}
	}
}

func main() {
	conn, _, err := zk.Connect(strings.Split(os.Args[1], ","), 2*time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for {
			persist(func() error {
				data, _, changed, err := conn.GetW(os.Args[2])
				if err != nil {
					return err
				}
				fmt.Println("saw", string(data))
				return (<-changed).Err
			})
		}
	}()
	lock := zk.NewLock(conn, os.Args[3], zk.WorldACL(zk.PermAll))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		persist(lock.Lock)
		fmt.Println("holding")
		input.Scan()
		persist(lock.Unlock)
	}
}
