// The lock holder of test_notes_0_10.py, which builds it with both versions of the Go package.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"kvd.invalid/kvd.git/cli/go/kvd"
)

func main() {
	client, err := kvd.Connect("")
	if err != nil {
		log.Fatal(err)
	}
	lock, err := client.Lock(context.Background(), "app/lock", kvd.TTL(10*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("held")
	<-lock.Context().Done()
	fmt.Println("lost")
}
