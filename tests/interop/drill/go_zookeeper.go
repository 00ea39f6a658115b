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

// The library fails calls while it has no connection. After an expiry it starts another session.
func persist(call func() error) {
	for err := call(); err != nil; err = call() {
		if err == zk.ErrSessionExpired {
			fmt.Println("starting again")
		} else if err != zk.ErrNoServer && err != zk.ErrConnectionClosed {
			log.Fatal(err)
		}
	}
}

func main() {
	timeout, err := time.ParseDuration(os.Getenv("SESSION_SECONDS") + "s")
	if err != nil {
		log.Fatal(err)
	}
	conn, _, err := zk.Connect(strings.Split(os.Args[1], ","), timeout)
	if err != nil {
		log.Fatal(err)
	}
	if login := os.Getenv("LOGIN"); login != "" {
		persist(func() error { return conn.AddAuth("digest", []byte(login)) })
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
