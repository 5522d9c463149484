// Fenced writes a key only while it holds a lock: if the program was paused for so long that
// another client now holds the lock, it changes nothing.
//
//	echo VALUE | go run ./fenced http://127.0.0.1:2379 LOCK KEY
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: fenced ENDPOINT LOCK KEY")
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{os.Args[1]}, DialTimeout: 5 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	readLine := func() (string, error) { return bufio.NewReader(os.Stdin).ReadString('\n') }
	if err := write(context.Background(), client, os.Args[2], os.Args[3], readLine); err != nil {
		log.Fatal(err)
	}
}

func write(ctx context.Context, client *clientv3.Client, name, key string, work func() (string, error)) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
	if err != nil {
		return err
	}
	defer session.Close()
	lock := concurrency.NewMutex(session, name)
	if err := lock.Lock(ctx); err != nil {
		return err
	}
	defer lock.Unlock(ctx)

	// The fencing token: later holders have larger ones. Pass it to external systems too.
	held, err := client.Get(ctx, lock.Key())
	if err != nil {
		return err
	}
	if len(held.Kvs) == 0 {
		return fmt.Errorf("the lock %s was lost", name)
	}
	token := held.Kvs[0].CreateRevision
	fmt.Println("token", token)

	value, err := work() // may be slow
	if err != nil {
		return err
	}

	done, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(lock.Key()), "=", token)).
		Then(clientv3.OpPut(key, strings.TrimSuffix(value, "\n"))).
		Commit()
	if err != nil {
		return err
	}
	if !done.Succeeded {
		return fmt.Errorf("the lock %s was lost, nothing was written", name)
	}
	fmt.Println("written")
	return nil
}
