// Uses etcd's Go client and its recipes on the endpoints of its argument. It prints "running" when all are at work,
// and goes on until its standard input ends; the test kills the leader meanwhile. It then checks the results.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

const workers, rounds, accounts = 3, 10, 4

var (
	endpoints = strings.Split(os.Args[1], ",")
	forever   = context.Background()
	holders   int32
)

func expect(holds bool, format string, args ...interface{}) {
	if !holds {
		log.Fatalf("FAILED: "+format, args...)
	}
}

func must[T any](value T, err error) T {
	expect(err == nil, "%v", err)
	return value
}

// Repeats a call until it succeeds, as a program must while the leader changes.
func retry(what string, call func(context.Context) error) {
	for tries := 0; ; tries++ {
		ctx, cancel := context.WithTimeout(forever, 3*time.Second)
		err := call(ctx)
		cancel()
		if err == nil {
			return
		}
		expect(tries < 300, "%s: %v", what, err)
		time.Sleep(50 * time.Millisecond)
	}
}

func connect(to ...string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: to}))
}

func newSession(ttl int) *concurrency.Session {
	return must(concurrency.NewSession(connect(endpoints...), concurrency.WithTTL(ttl)))
}

func number(text string) int {
	n, _ := strconv.Atoi(text) // a missing key counts as 0
	return n
}

// Adds one to /counter under the mutex. Only an attempt whose reply was lost can get in between.
func increment(s *concurrency.Session, m *concurrency.Mutex) {
	retry("lock", m.Lock)
	expect(atomic.AddInt32(&holders, 1) == 1, "two holders of the mutex")
	attempts := 0
	retry("increment", func(ctx context.Context) error {
		attempts++
		got, err := s.Client().Get(ctx, "/counter")
		if err != nil {
			return err
		}
		old := got.Kvs[0]
		done, err := s.Client().Txn(ctx).
			If(m.IsOwner(), clientv3.Compare(clientv3.ModRevision("/counter"), "=", old.ModRevision)).
			Then(clientv3.OpPut("/counter", strconv.Itoa(number(string(old.Value))+1))).Commit()
		expect(err != nil || done.Succeeded || attempts > 1, "the counter has changed under the mutex")
		return err
	})
	atomic.AddInt32(&holders, -1)
	retry("unlock", m.Unlock)
}

// Moves money, and checks that the snapshot which it reads is balanced.
func transfer(c *clientv3.Client, n int) {
	retry("transfer", func(ctx context.Context) error {
		_, err := concurrency.NewSTM(c, func(stm concurrency.STM) error {
			sum := 0
			for i := range accounts {
				sum += number(stm.Get(fmt.Sprint("/account/", i)))
			}
			expect(sum == 0, "the accounts add up to %d", sum)
			from, to := fmt.Sprint("/account/", n%accounts), fmt.Sprint("/account/", (n+1)%accounts)
			stm.Put(from, strconv.Itoa(number(stm.Get(from))-n))
			stm.Put(to, strconv.Itoa(number(stm.Get(to))+n))
			return nil
		}, concurrency.WithAbortContext(ctx))
		return err
	})
}

// A watch that begins at one member, and resumes at another if that dies. Its function reads up to a version.
func watchCounter(first string) func(int64) {
	c := connect(first)
	events := c.Watch(forever, "/counter", clientv3.WithCreatedNotify(), clientv3.WithPrevKV())
	expect((<-events).Created, "the watch is not created")
	c.SetEndpoints(endpoints...)
	return func(last int64) {
		for version := int64(1); version < last; {
			response, open := <-events
			expect(open && response.Err() == nil, "the watch has ended: %v", response.Err())
			for _, e := range response.Events {
				version++
				expect(e.Kv.Version == version && e.PrevKv.Version == version-1 &&
					int64(number(string(e.Kv.Value))) == version, "the event %v is not version %d", e, version)
			}
		}
	}
}

func work(before *sync.WaitGroup, killed chan struct{}) {
	s := newSession(120)
	m := concurrency.NewMutex(s, "/mutex")
	for n, left := 1, rounds; left > 0; n++ {
		increment(s, m)
		transfer(s.Client(), n)
		if n == rounds {
			before.Done()
		}
		select {
		case <-killed:
			left--
		case <-time.After(10 * time.Millisecond):
		}
	}
	retry("keep-alive", func(ctx context.Context) error {
		_, err := s.Client().KeepAliveOnce(ctx, s.Lease())
		return err
	})
}

// Elects one of two candidates. Its function checks that this one still leads, and hands over.
func elect() func() {
	first := concurrency.NewElection(newSession(120), "/leader")
	second := concurrency.NewElection(newSession(120), "/leader")
	expect(first.Campaign(forever, "first") == nil, "the first campaign")
	won := make(chan error, 1)
	go func() { won <- second.Campaign(forever, "second") }()
	c := connect(endpoints...)
	for must(c.Get(forever, "/leader/", clientv3.WithPrefix())).Count < 2 {
		time.Sleep(10 * time.Millisecond)
	}
	return func() {
		observed := second.Observe(forever)
		next := func() string { return string((<-observed).Kvs[0].Value) }
		expect(len(won) == 0 && next() == "first", "the first candidate has lost the leadership")
		expect(first.Proclaim(forever, "still first") == nil && next() == "still first", "the proclamation")
		expect(first.Resign(forever) == nil && <-won == nil && next() == "second", "the second does not take over")
	}
}

func abandonedMutexIsFreed() {
	gone := newSession(2)
	retry("lock", concurrency.NewMutex(gone, "/abandoned").Lock)
	gone.Orphan()
	heir := newSession(120)
	expect(concurrency.NewMutex(heir, "/abandoned").Lock(forever) == nil, "the abandoned mutex")
	expect(must(heir.Client().TimeToLive(forever, gone.Lease())).TTL == -1, "the mutex is free while its lease lives")
}

// The servers' own Lock and Election, which the Java client uses, must agree with the client's recipes.
func services() {
	s, other := newSession(120), newSession(120)
	locks := v3lockpb.NewLockClient(s.Client().ActiveConnection())
	held := must(locks.Lock(forever, &v3lockpb.LockRequest{Name: []byte("/served"), Lease: int64(s.Lease())}))
	brief, cancel := context.WithTimeout(forever, 300*time.Millisecond)
	defer cancel()
	expect(concurrency.NewMutex(other, "/served").Lock(brief) != nil, "a mutex beside the server's lock")
	must(locks.Unlock(forever, &v3lockpb.UnlockRequest{Key: held.Key}))
	expect(concurrency.NewMutex(other, "/served").Lock(forever) == nil, "the mutex after the server's unlock")

	elections := v3electionpb.NewElectionClient(s.Client().ActiveConnection())
	won := must(elections.Campaign(forever,
		&v3electionpb.CampaignRequest{Name: []byte("/vote"), Lease: int64(s.Lease()), Value: []byte("served")}))
	waiter := concurrency.NewElection(other, "/vote")
	expect(string(must(waiter.Leader(forever)).Kvs[0].Value) == "served", "the server's leader")
	must(elections.Resign(forever, &v3electionpb.ResignRequest{Leader: won.Leader}))
	expect(waiter.Campaign(forever, "waiter") == nil, "the campaign after the server's resignation")
	leader := must(elections.Leader(forever, &v3electionpb.LeaderRequest{Name: []byte("/vote")}))
	expect(string(leader.Kv.Value) == "waiter", "the server sees the leader %v", leader.Kv)
}

func main() {
	c := connect(endpoints...)
	must(c.Put(forever, "/counter", "1"))
	var watches []func(int64)
	for _, endpoint := range endpoints {
		must(connect(endpoint).Get(forever, "/counter")) // so that this member has the put
		watches = append(watches, watchCounter(endpoint))
	}
	handOver := elect()

	var before, after sync.WaitGroup
	killed := make(chan struct{})
	for range workers {
		before.Add(1)
		after.Go(func() { work(&before, killed) })
	}
	before.Wait()
	fmt.Println("running")
	must(io.ReadAll(os.Stdin))
	close(killed)
	after.Wait()
	fmt.Println("ok mutex and STM")

	last := must(c.Get(forever, "/counter")).Kvs[0].Version
	expect(last > 2*workers*rounds, "the counter is only at %d", last)
	for _, readUntil := range watches {
		readUntil(last)
	}
	fmt.Println("ok watches")
	handOver()
	fmt.Println("ok election")
	abandonedMutexIsFreed()
	fmt.Println("ok expiry")
	services()
	fmt.Println("ok services")
}
