// etcd's Go client in the drill; test_drill.py describes its input and output. It repeats nothing by itself.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, key := context.Background(), os.Args[2]
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ",")})
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(120))
	check(err)
	changes := client.Watch(ctx, key, clientv3.WithPrefix())
	go func() {
		for reply := range changes {
			check(reply.Err())
			for _, event := range reply.Events {
				fmt.Println("saw", string(event.Kv.Value))
			}
		}
		log.Fatal("the watch has ended")
	}()
	go func() {
		for range concurrency.NewElection(session, os.Args[3]).Observe(ctx) {
		}
		log.Fatal("Observe has ended")
	}()
	mutex := concurrency.NewMutex(session, os.Args[3])
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		check(mutex.Lock(ctx))
		fmt.Println("holding")
		input.Scan()
		check(mutex.Unlock(ctx))
	}
}
