// etcd's Go client in the drill; test_drill.py describes its input and output. Only a lost right or password
// may make it repeat anything.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func again() {
	fmt.Println("starting again")
	time.Sleep(500 * time.Millisecond)
}

func watch(changes clientv3.WatchChan) {
	for reply := range changes {
		for _, event := range reply.Events {
			fmt.Println("saw", string(event.Kv.Value))
		}
	}
}

func main() {
	ctx, key := context.Background(), os.Args[2]
	config := clientv3.Config{Endpoints: strings.Split(os.Args[1], ",")}
	config.Username, config.Password, _ = strings.Cut(os.Getenv("LOGIN"), ":")
	client, err := clientv3.New(config)
	check(err)
	ttl, err := strconv.Atoi(os.Getenv("SESSION_SECONDS"))
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	check(err)
	go func() {
		for ; ; again() {
			if first, err := client.Get(ctx, key); err == nil {
				for _, pair := range first.Kvs {
					fmt.Println("saw", string(pair.Value))
				}
				watch(client.Watch(ctx, key, clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision+1)))
			}
		}
	}()
	go func() {
		for ; ; again() {
			for range concurrency.NewElection(session, os.Args[3]).Observe(ctx) {
			}
		}
	}()
	mutex := concurrency.NewMutex(session, os.Args[3])
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		for mutex.Lock(ctx) != nil {
			again()
		}
		fmt.Println("holding")
		input.Scan()
		for mutex.Unlock(ctx) != nil {
			again()
		}
	}
}
