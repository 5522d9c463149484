package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/go-zookeeper/zk"
)

// The timeouts are those of ZooKeeper's sample configuration. It syncs its log by default.
const zooSettings = `tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
clientPortListenBacklog=1024
admin.enableServer=false
clientPortAddress=%s
clientPort=%d
dataDir=%s
`

type zooKeeper struct{ classPath string }

type zooClient struct {
	*zk.Conn
	syncSent chan struct{}
}

// zooSocket reports when a sync is sent. ZooKeeper keeps a session's requests in order, so a read
// can follow at once, as with Java's asynchronous client. The Go client has only blocking calls.
type zooSocket struct {
	net.Conn
	syncSent chan struct{}
}

func (s zooSocket) Write(request []byte) (int, error) {
	const opcodeOffset, opSync = 8, 9
	if binary.BigEndian.Uint32(request[opcodeOffset:]) == opSync {
		s.syncSent <- struct{}{}
	}
	return s.Conn.Write(request)
}

func (s zooKeeper) command(c *cluster, index int) *exec.Cmd {
	m := c.members[index]
	settings := fmt.Sprintf(zooSettings, host, m.clientPort, m.directory)
	for i, peer := range c.members {
		settings += fmt.Sprintf("server.%d=%s:%d\n", i+1, address(peer.peerPort), peer.extraPort)
	}
	hosts := "127.0.0.1 localhost " + must(os.Hostname()) // a DNS lookup could delay an election
	files := map[string]string{"zoo.cfg": settings, "myid": fmt.Sprint(index + 1), "hosts": hosts}
	for name, text := range files {
		check(os.WriteFile(filepath.Join(m.directory, name), []byte(text), 0o600))
	}
	// The heap limit is that of zkEnv.sh. A compiler thread that exited could not be measured.
	return exec.Command("java", "-Xmx1000m", "-XX:-UseDynamicNumberOfCompilerThreads",
		"-Djdk.net.hosts.file=hosts", "-cp", s.classPath,
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg")
}

func (zooKeeper) leads(address string) bool {
	connection := must(net.Dial("tcp", address))
	defer connection.Close()
	check(connection.SetDeadline(time.Now().Add(sessionTTL)))
	must(io.WriteString(connection, "srvr"))
	return bytes.Contains(must(io.ReadAll(connection)), []byte("Mode: leader"))
}

func (zooKeeper) dial(address string) client {
	syncSent := make(chan struct{}, 1)
	dialer := func(network, address string, _ time.Duration) (net.Conn, error) {
		socket, err := net.DialTimeout(network, address, sessionTTL) // 1 s is too short under load
		return zooSocket{socket, syncSent}, err
	}
	connection, _, err := zk.Connect([]string{address}, sessionTTL, zk.WithDialer(dialer),
		zk.WithLogger(log.New(io.Discard, "", 0)),
		zk.WithMaxConnBufferSize(48<<10), zk.WithMaxBufferSize(48<<10)) // instead of 3 MiB per client
	check(err)
	return zooClient{connection, syncSent}
}

func (c zooClient) put(key string) error {
	_, err := c.Set("/"+key, []byte(value), -1)
	if errors.Is(err, zk.ErrNoNode) {
		_, err = c.Create("/"+key, []byte(value), 0, zk.WorldACL(zk.PermAll))
	}
	return err
}

func (c zooClient) putAll(keys []string) error {
	operations, data := make([]any, len(keys)), []byte(value)
	for i, key := range keys {
		operations[i] = &zk.SetDataRequest{Path: "/" + key, Data: data, Version: -1}
	}
	_, err := c.Multi(operations...)
	return err
}

// A sync asks the leader but no quorum, so even a consistent read is not linearizable.
func (c zooClient) get(key string, consistent bool) error {
	if consistent {
		go func() { must(c.Sync("/" + key)) }()
		<-c.syncSent
	}
	_, _, err := c.Get("/" + key)
	return err
}

func (c zooClient) mutex(name string) func() (func() error, error) {
	lock := zk.NewLock(c.Conn, "/"+name, zk.WorldACL(zk.PermAll))
	return func() (func() error, error) { return lock.Unlock, lock.Lock() }
}

func (c zooClient) close() { c.Close() }
