// The loads of services.py for etcd's API, ClickHouse and Vault. It reads and prints what Shapes.java does.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	tables  = 8
	silence = 1200 * time.Millisecond
)

var (
	ctx = context.Background()
	web = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Second}}
)

type load struct {
	server, shape   string
	threads         int
	duration, pause time.Duration
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func value(size int) string {
	bytes := make([]byte, size)
	rand.Read(bytes)
	return string(bytes)
}

func key(thread int) string { return fmt.Sprintf("/shape/%d/", thread) }

// Each thread takes at least one step.
func (l load) rate(step func(thread int)) float64 {
	var steps atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for thread := range l.threads {
		group.Go(func() {
			for more := true; more; more = time.Since(start) < l.duration {
				time.Sleep(time.Duration(rand.Int63n(int64(l.pause) + 1)))
				step(thread)
				steps.Add(1)
			}
		})
	}
	group.Wait()
	return float64(steps.Load()) / time.Since(start).Seconds()
}

func (l load) connect() *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: []string{l.server}}))
}

// Returns what foreground does, while that many threads repeat the step.
func beside(threads int, step func(), foreground func() float64) float64 {
	var over atomic.Bool
	var group sync.WaitGroup
	for range threads {
		group.Go(func() {
			for !over.Load() {
				step()
			}
		})
	}
	defer group.Wait()
	defer over.Store(true)
	return foreground()
}

// One step of each thread, after a silence in which another client writes lightly.
func (l load) burst(step func(thread int)) float64 {
	other := l.connect()
	defer other.Close()
	l.duration = 0
	return beside(1, func() {
		must(other.Put(ctx, "/light", value(100)))
		time.Sleep(20 * time.Millisecond)
	}, func() float64 {
		time.Sleep(silence)
		return l.rate(step)
	})
}

// clientv3 waits for each watch before it asks for the next; a client of the bare protocol need not.
func pipelineWatches(client *clientv3.Client) {
	scope, cancel := context.WithCancel(ctx)
	defer cancel()
	stream := must(pb.NewWatchClient(client.ActiveConnection()).Watch(scope))
	for i := range 64 {
		create := pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key(i))}}
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: &create}))
	}
	for range 64 {
		must(stream.Recv())
	}
}

func (l load) etcd(name, argument string) float64 {
	client := l.connect()
	defer client.Close()
	load{threads: l.threads}.rate(func(i int) { must(client.Put(ctx, key(i), value(100))) })
	lease := must(client.Grant(ctx, 3600)).ID
	get := func(i int) { must(client.Get(ctx, key(i))) }
	switch name {
	case "get,put":
		return l.rate(func(i int) { get(i); must(client.Put(ctx, key(i), value(100))) })
	case "txn":
		return l.rate(func(i int) {
			read := clientv3.OpGet(key(i))
			must(client.Txn(ctx).If(clientv3.Compare(clientv3.Version(key(i)), ">", 0)).
				Then(clientv3.OpPut(key(i), value(100))).Else(read, read, read, read).Commit())
		})
	case "burst":
		return l.burst(func(i int) { must(client.Put(ctx, key(i), value(must(strconv.Atoi(argument))))) })
	case "deletes":
		return l.burst(func(i int) { must(client.Delete(ctx, key(i), clientv3.WithPrefix())) })
	case "watches":
		return l.rate(func(int) { pipelineWatches(client) })
	case "watch":
		return l.rate(func(i int) {
			scope, cancel := context.WithCancel(ctx)
			defer cancel()
			<-client.Watch(scope, key(i), clientv3.WithCreatedNotify())
		})
	case "range":
		return beside(l.threads, func() {
			must(client.TimeToLive(ctx, lease))
			time.Sleep(l.pause)
		}, func() float64 { return l.rate(get) })
	case "ttl":
		return l.rate(func(int) { must(client.TimeToLive(ctx, lease)) })
	case "keepalive":
		return l.rate(func(int) { must(client.KeepAliveOnce(ctx, lease)) })
	}
	panic("no such shape: " + name)
}

func (l load) post(path, token, body string) {
	request := must(http.NewRequest("POST", "http://"+l.server+path, strings.NewReader(body)))
	request.Header.Set("X-Vault-Token", token)
	response := must(web.Do(request))
	defer response.Body.Close()
	if text := must(io.ReadAll(response.Body)); response.StatusCode >= 300 {
		log.Fatalf("%s: %s", response.Status, text)
	}
}

func (l load) measure() float64 {
	name, argument, _ := strings.Cut(l.shape, "=")
	switch name {
	case "clickhouse":
		return l.rate(func(i int) {
			l.post("/", "", fmt.Sprintf("INSERT INTO t%d VALUES (%d)", i%tables, rand.Int63()))
		})
	case "vault":
		return l.rate(func(i int) {
			l.post(fmt.Sprintf("/v1/kv/%d/%d", i, rand.Int63()), argument, `{"value": "secret"}`)
		})
	}
	return l.etcd(name, argument)
}

func main() {
	for {
		var l load
		if _, err := fmt.Scan(&l.server, &l.shape, &l.threads, &l.duration, &l.pause); err != nil {
			return
		}
		l.duration *= time.Millisecond
		l.pause *= time.Microsecond
		fmt.Println(l.measure())
	}
}
