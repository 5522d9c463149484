package kvd

// Which member to call, and which cluster it must belong to. This file does no I/O, and Client.mu
// guards its state.

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const avoidTime = 10 * time.Second

type member struct {
	endpoint  string
	id        uint64      // of the member that last answered here; 0: not recognized yet
	greeted   time.Time   // when it last showed that it belongs to the cluster
	isDirect  atomic.Bool // the endpoint is a client URL of that member alone, and so no proxy
	requestID string      // from that time; empty if the member does not support request IDs
	links     []*link     // that are not retired
	dialing   dialing
	logins    *logins
	chosen    int           // the number of its last turn
	left      time.Time     // when its last turn ended
	greeting  chan struct{} // concurrent calls share one greeting
}

// reset makes the next calls independent of the earlier ones, whose connections may be dead.
func (m *member) reset() {
	for _, l := range m.links {
		l.dismiss()
	}
	m.greeted, m.greeting, m.logins = time.Time{}, make(chan struct{}, 1), newLogins()
}

// disconnect is like reset, but also ends a handshake and the new connections.
func (m *member) disconnect() {
	for _, l := range m.links {
		l.retire()
	}
	if m.dialing.stop != nil {
		m.dialing.stop()
	}
	m.reset()
}

// members goes in rounds of all configured endpoints and then one discovered member, because
// discovered addresses may be unreachable from here and must not use up the time of a call. That is
// the one that was chosen longest ago, so a silent member costs one timeout before all others are
// tried. If an advertised address works, an endpoint that no member advertises may be stale, and the
// advertised ones precede it once.
type members struct {
	all        map[string]*member
	discovered []string
	untried    []string // advertised, and not chosen since the member list was read
	last       string
	turns      int
	clusterID  uint64 // 0: not known yet, like the origin
	origin     uint64
	recognized *member // the latest
	failovers  int     // since then
	history    uint64  // the newest timeline at the latest greeting, or else the cluster ID
	recovery   recovery
	succession succession // at the latest greeting
	refused    string     // an endpoint of a replaced cluster, since the last successful greeting
}

// recovery is the newest one that the client has followed. It has replaced all clusters of a lower rank.
type recovery struct {
	origin    uint64
	rank      int64 // 0: none
	clusterID uint64
	revision  int64 // when the client first saw that cluster
}

// replaced decides by the revision for a member that reports no rank: a recovery advances it.
func (r recovery) replaced(history *timelinesResponse) bool {
	if history.origin() != r.origin {
		return false
	}
	if history.Succession != nil {
		return history.Succession.Rank < r.rank
	}
	return history.Header != nil && history.Header.ClusterID != r.clusterID && history.Header.Revision < r.revision
}

// follow records a newer recovery, which makes the earlier greetings worthless. A test copy replaces nothing.
func (ms *members) follow(history *timelinesResponse) {
	s := history.Succession
	ms.succession = *cmp.Or(s, &succession{})
	if s == nil || history.Header == nil || s.TestCopy || s.Rank == 0 ||
		history.origin() == ms.recovery.origin && s.Rank <= ms.recovery.rank {
		return
	}
	ms.recovery = recovery{history.origin(), s.Rank, history.Header.ClusterID, history.Header.Revision}
	for _, m := range ms.all {
		m.greeted = time.Time{}
	}
}

// next returns the member after the last one. configured must not be empty.
func (ms *members) next(configured []string) *member {
	configured = withoutDuplicates(configured)
	at := slices.Index(configured, ms.last)
	endpoint := configured[(at+1)%len(configured)]
	if len(ms.untried) > 0 && !slices.Contains(ms.untried, endpoint) {
		return ms.choose(ms.at(slices.MinFunc(ms.untried, ms.byLastTurn)))
	}
	ms.failovers++
	if at == len(configured)-1 && len(ms.discovered) > 0 {
		endpoint = slices.MinFunc(ms.discovered, ms.byLastTurn)
	}
	return ms.choose(ms.at(endpoint))
}

func (ms *members) byLastTurn(a, b string) int { return ms.chosen(a) - ms.chosen(b) }

func (ms *members) at(endpoint string) *member {
	if ms.all[endpoint] == nil {
		ms.all[endpoint] = &member{endpoint: endpoint}
		ms.all[endpoint].reset()
	}
	return ms.all[endpoint]
}

func (ms *members) choose(m *member) *member {
	ms.turns++
	ms.last, ms.all[m.endpoint], m.chosen = m.endpoint, m, ms.turns
	ms.untried = slices.DeleteFunc(ms.untried, func(one string) bool { return one == m.endpoint })
	return m
}

// candidates returns the members for one round of a search. Configured endpoints begin in round 0
// and discovered ones in round 1. A member that was left recently begins in round 2, because it may
// pass a greeting and fail the call again.
func (ms *members) candidates(configured []string, round int, now time.Time) (found []*member) {
	if round > 0 {
		configured = slices.Concat(configured, ms.discovered)
	}
	for _, endpoint := range withoutDuplicates(configured) {
		if m := ms.at(endpoint); round > 1 || now.Sub(m.left) > avoidTime {
			found = append(found, m)
		}
	}
	return found
}

func (ms *members) chosen(endpoint string) int {
	if m := ms.all[endpoint]; m != nil {
		return m.chosen
	}
	return 0
}

// prune forgets and returns the members that are no longer configured, discovered or in use.
func (ms *members) prune(configured []string) (gone []*member) {
	for endpoint, m := range ms.all {
		if endpoint != ms.last && !slices.Contains(configured, endpoint) &&
			!slices.Contains(ms.discovered, endpoint) {
			gone = append(gone, m)
			delete(ms.all, endpoint)
		}
	}
	return gone
}

// learn replaces the discovered members with the voters that source has listed.
func (ms *members) learn(configured []string, source *member, tls bool, listed *pb.MemberListResponse) {
	source.id = listed.GetHeader().GetMemberId()
	source.isDirect.Store(slices.Equal(advertisers(listed, source.endpoint), []uint64{source.id}))
	ms.discovered = nil
	for _, entry := range listed.Members {
		if entry.IsLearner || slices.ContainsFunc(configured, func(endpoint string) bool {
			return ms.all[endpoint] != nil && ms.all[endpoint].id == entry.ID
		}) {
			continue
		}
		for _, endpoint := range entry.ClientURLs {
			if usable(endpoint, source.endpoint, tls) && !slices.ContainsFunc(configured,
				func(other string) bool { return address(other) == address(endpoint) }) {
				ms.discovered = append(ms.discovered, endpoint)
			}
		}
	}
	ms.untried = nil
	if advertises(listed, source.endpoint) {
		ms.untried = slices.DeleteFunc(slices.Concat(configured, ms.discovered), func(one string) bool {
			return one == ms.last || !advertises(listed, one)
		})
	}
}

func advertises(listed *pb.MemberListResponse, endpoint string) bool {
	return slices.ContainsFunc(listed.Members, func(entry *pb.Member) bool {
		return !entry.IsLearner && hasClientURL(entry, endpoint)
	})
}

func hasClientURL(entry *pb.Member, endpoint string) bool {
	return slices.ContainsFunc(entry.ClientURLs, func(one string) bool { return address(one) == address(endpoint) })
}

// advertisers returns the IDs of the members that have the endpoint as a client URL.
func advertisers(listed *pb.MemberListResponse, endpoint string) (ids []uint64) {
	for _, entry := range listed.Members {
		if hasClientURL(entry, endpoint) {
			ids = append(ids, entry.ID)
		}
	}
	return ids
}

// recognize reports whether this is the first cluster, the same one or its successor. A restore
// changes the ID and keeps the origin; a cluster that is created again can have the same ID. Without
// an origin, a restore is assumed if no other endpoint has the old cluster.
func (ms *members) recognize(configured []string, m *member, clusterID, origin uint64) bool {
	related := origin == ms.origin
	if ms.origin == 0 || clusterID == 0 {
		allTried := ms.failovers >= max(len(configured), (len(configured)+1)*len(ms.discovered))
		related = clusterID == 0 || ms.clusterID == 0 || clusterID == ms.clusterID ||
			allTried && m == ms.recognized && slices.Contains(configured, m.endpoint)
	}
	if related {
		ms.clusterID, ms.origin = cmp.Or(clusterID, ms.clusterID), cmp.Or(origin, ms.origin)
		ms.recognized, ms.failovers = m, 0
	}
	return related
}

// usable rejects a URL that would lead to another host from here, or differs in its use of TLS.
func usable(endpoint, source string, tls bool) bool {
	scheme := "http"
	if tls {
		scheme = "https"
	}
	u, err := url.Parse(endpoint)
	return err == nil && u.Scheme == scheme && u.Port() != "" && u.Hostname() != "" &&
		!net.ParseIP(u.Hostname()).IsUnspecified() && (!loopback(endpoint) || loopback(source))
}

func address(endpoint string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(endpoint, "http://"), "https://"), "/")
}

func loopback(endpoint string) bool {
	host, _, _ := net.SplitHostPort(address(endpoint))
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

func withoutDuplicates(all []string) []string {
	var unique []string
	for _, one := range all {
		if !slices.Contains(unique, one) {
			unique = append(unique, one)
		}
	}
	return unique
}
