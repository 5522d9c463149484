// Reads a range with several RangeStream calls on the connections of etcd's Go client, and
// prints the number of keys that each call received. test_slow_streams.py describes the paces.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const prefix = "table/"

// rawCodec passes messages on as bytes, because this version of the client lacks the method.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*int) = bytes.Count(data, []byte(prefix))
	return nil
}

type reader struct {
	stream grpc.ClientStream
	keys   int
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func open(ctx context.Context, client *clientv3.Client) *reader {
	request, err := (&pb.RangeRequest{
		Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}).Marshal()
	check(err)
	stream, err := client.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{ServerStreams: true},
		"/etcdserverpb.KV/RangeStream", grpc.ForceCodec(rawCodec{}))
	check(err)
	check(stream.SendMsg(request))
	check(stream.CloseSend())
	return &reader{stream: stream}
}

// next takes one chunk, and returns false at the end of the stream.
func (r *reader) next() bool {
	var keys int
	err := r.stream.RecvMsg(&keys)
	if err == io.EOF {
		return false
	}
	check(err)
	r.keys += keys
	return true
}

func readInStep(readers []*reader) {
	for open := slices.Clone(readers); len(open) > 0; {
		behind := slices.MinFunc(open, func(a, b *reader) int { return a.keys - b.keys })
		if !behind.next() {
			open = slices.DeleteFunc(open, func(r *reader) bool { return r == behind })
		}
	}
}

func (r *reader) readPaced(burst int, pause time.Duration, end time.Time) {
	for bursts := 0; r.next(); bursts = r.keys / burst {
		time.Sleep(min(time.Duration(r.keys/burst-bursts)*pause, time.Until(end)))
	}
}

func main() {
	endpoint := flag.String("endpoint", "", "address of the member")
	streams := flag.Int("streams", 1, "number of calls")
	connections := flag.Int("connections", 1, "number of clients")
	burst := flag.Int("burst", 0, "keys between two pauses; 0: read in step")
	pause := flag.Duration("pause", 0, "length of a pause")
	paced := flag.Duration("paced", 0, "time after which there are no more pauses")
	flag.Parse()

	clients := make([]*clientv3.Client, *connections)
	for i := range clients {
		var err error
		clients[i], err = clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}})
		check(err)
	}
	readers := make([]*reader, *streams)
	for i := range readers {
		readers[i] = open(context.Background(), clients[i%len(clients)])
	}
	if *burst == 0 {
		readInStep(readers)
	} else {
		var group sync.WaitGroup
		end := time.Now().Add(*paced)
		for _, r := range readers {
			group.Go(func() { r.readPaced(*burst, *pause, end) })
		}
		group.Wait()
	}
	for _, r := range readers {
		fmt.Println(r.keys)
	}
}
