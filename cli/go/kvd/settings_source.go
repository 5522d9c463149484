package kvd

// Which cluster a cached document is from, and whether it suits the client's cluster.

import (
	"encoding/json"
	"path/filepath"
	"strconv"
)

const testCopyRank = -1 // a test copy neither succeeds a cluster nor has successors

type cacheSource struct {
	cluster uint64
	origin  uint64 // 0: the server has no timelines
	rank    int64
	login   string // the hash of the login's tag
}

// readLogin returns the cluster ID and the tag that kvctl has stored beside the certificate, if any.
func (c *Client) readLogin() (cluster uint64, tag string) {
	from, ok := c.source.(*contextSource)
	if !ok || from.current.Load().Cert == "" {
		return 0, ""
	}
	dir, _ := filepath.Split(from.current.Load().Cert) // Dir would change the meaning of ".."
	var state struct{ Cluster, Login string }
	text, err := readTextFile(dir + "renewal.json")
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err == nil {
		cluster, err = strconv.ParseUint(state.Cluster, 16, 64)
	}
	if err != nil {
		return 0, ""
	}
	return cluster, state.Login
}

// cacheSource describes a document that the client has just read.
func (c *Client) cacheSource() cacheSource {
	_, tag := c.readLogin()
	c.mu.Lock()
	defer c.mu.Unlock()
	source := cacheSource{c.members.clusterID, c.members.origin, c.members.succession.Rank, hashText([]byte(tag))}
	if c.members.succession.TestCopy {
		source.rank = testCopyRank
	}
	return source
}

// suits reports whether the client's cluster is the source or a recovery of it, or may be. A recovery
// changes the ID and keeps the origin, and a cluster that is created again can have the same ID.
func (s cacheSource) suits(c *Client) bool {
	own := c.cacheSource()
	if own.origin != 0 && s.origin != 0 {
		return own.cluster == s.cluster && own.origin == s.origin || s.precedes(own.origin, own.rank)
	}
	if own.cluster != 0 {
		return s.cluster == 0 || s.cluster == own.cluster
	}
	// No member has answered. A login outlasts a recovery, and kvctl updates its ID only later.
	cluster, tag := c.readLogin()
	c.mu.Lock()
	defer c.mu.Unlock()
	recorded := c.members.recovery
	return cluster == 0 || cluster == s.cluster || tag != "" && own.login == s.login ||
		recorded.rank > 0 && s.precedes(recorded.origin, recorded.rank)
}

func (s cacheSource) precedes(origin uint64, rank int64) bool {
	return s.origin == origin && 0 <= s.rank && s.rank <= rank
}
