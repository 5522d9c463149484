package kvd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConnectSelectsTheContextThatKvctlWouldUse(t *testing.T) {
	for variables, want := range map[string]string{
		"":                             "app",
		"KVCTL_CONTEXT=other":          "other",
		"ETCDCTL_CONTEXT=other":        "other",
		"KVCTL_CONTEXT=missing":        "has no such context",
		"KVCTL_ENDPOINTS=x":            "does not apply while",
		"KVCTL_CONTEXTS_FILE=DIR/none": "has no current context",
		"KVCTL_CONTEXTS_FILE= XDG_CONFIG_HOME=DIR/.config HOME=/none":                                "other",
		"KVCTL_CONTEXTS_FILE= XDG_CONFIG_HOME=relative HOME=DIR":                                     "other",
		"KVCTL_INHERITED_ENDPOINTS=x":                                                                "uses no context",
		"KVCTL_INHERITED_ENDPOINTS=x KVCTL_INHERITED_CONTEXT=other":                                  "other",
		"KVCTL_INHERITED_ENDPOINTS=x KVCTL_CONTEXT=app KVCTL_INHERITED_OVERRIDDEN_KVCTL_CONTEXT=app": "ambiguous",
	} {
		t.Run(variables, func(t *testing.T) {
			path := newContextsFile(t)
			storeContext(t, path, fields{"endpoints": "app", "future": []int{1}})
			writeJSON(t, filepath.Join(filepath.Dir(path), ".config/kvctl/contexts.json"),
				fields{"current": "home", "future": 1, "contexts": fields{"home": fields{"endpoints": "other"}}})
			for entry := range strings.FieldsSeq(variables) {
				name, value, _ := strings.Cut(entry, "=")
				t.Setenv(name, strings.Replace(value, "DIR", filepath.Dir(path), 1))
			}
			c, err := Connect("")
			if err != nil {
				if !strings.Contains(want, " ") && want != "ambiguous" || !strings.Contains(err.Error(), want) ||
					!strings.Contains(err.Error(), "kvctl login") {
					t.Fatal(err)
				}
				return
			}
			defer c.Close()
			if urls, _ := c.source.endpoints(); urls[0] != "http://"+want+":2379" {
				t.Fatal(urls)
			}
		})
	}
}

func TestConnectInsideKvctlNeverGuessesTheCluster(t *testing.T) {
	const overridden = " KVCTL_CONTEXT=other KVCTL_INHERITED_OVERRIDDEN_KVCTL_CONTEXT=other"
	for variables, want := range map[string]string{
		"KVCTL_ENDPOINTS=x": "app",
		"KVCTL_ENDPOINTS=y": "",
		"ETCDCTL_CONTEXT=other KVCTL_INHERITED_OVERRIDDEN_ETCDCTL_CONTEXT=other": "",
		"KVCTL_ENDPOINTS=y KVCTL_INHERITED_OVERRIDDEN_KVCTL_ENDPOINTS=y":         "",
		"KVCTL_NESTED_CLUSTER=enclosing" + overridden:                            "app",
		"KVCTL_NESTED_CLUSTER=exported" + overridden:                             "other",
	} {
		t.Run(variables, func(t *testing.T) {
			newContextsFile(t)
			for entry := range strings.FieldsSeq("KVCTL_INHERITED_ENDPOINTS=x KVCTL_INHERITED_CONTEXT=app " + variables) {
				name, value, _ := strings.Cut(entry, "=")
				t.Setenv(name, value)
			}
			if name, err := defaultContext(); name != want || (err == nil) == (want == "") {
				t.Fatal(name, err)
			}
		})
	}
}

func TestConnectRejectsWhatItCannotUse(t *testing.T) {
	path := newContextsFile(t)
	for want, stored := range map[string]fields{
		"--discovery-srv":            {"discovery-srv": "example.invalid"},
		"--token-file":               {"endpoints": "a", "token-file": "token"},
		"--insecure-skip-tls-verify": {"endpoints": "a", "insecure-skip-tls-verify": true},
		"KVCTL_PASSWORD":             {"endpoints": "a", "user": "app"},
		"not a regular file":         {"endpoints": "a", "user": "app", "password-file": t.TempDir()},
		"missing.crt":                {"endpoints": "a", "cacert": "missing.crt"},
		"fixed-endpoints":            {"endpoints": "a", "fixed-endpoints": "yes"},
		"no endpoints":               {},
	} {
		storeContext(t, path, stored)
		if _, err := Connect("app"); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "kvctl login") {
			t.Errorf("%v: %v", stored, err)
		}
	}
}

func TestEndpointsAreParsedAsByKvctl(t *testing.T) {
	for list, want := range map[string]string{
		"a, b:1\thttp://c/":          "https://a:2379 https://b:1 http://c:2379",
		"HTTPS://[::1],[::2]:5":      "https://[::1]:2379 https://[::2]:5",
		"a (the first), b # another": "https://a:2379 https://b:2379",
		"unix:///run/kvd,unix:2379":  "unixs:///run/kvd https://unix:2379",
		"::1":                        "", "ftp://a": "", "a:0": "", "http://a/path": "", "u:p@a": "", "a\n#b": "", " , ": "",
	} {
		if urls, err := parseEndpoints(list, true); strings.Join(urls, " ") != want || (err == nil) == (want == "") {
			t.Errorf("%q: %q, %v", list, urls, err)
		}
	}
}

func TestAClientFollowsItsOwnContextAndOutlastsADamagedFile(t *testing.T) {
	first, second, awaitLog := startFake(t), startFake(t), captureLogs(t)
	c, path := connectTo(t, first), os.Getenv("KVCTL_CONTEXTS_FILE")
	check(t, os.WriteFile(path, []byte("{"), 0o600))
	_, err := c.Get(limited(t), "key")
	check(t, err)
	awaitLog("using the previously loaded context")

	writeJSON(t, path, fields{"current": "other", "contexts": fields{"app": fields{"endpoints": second.url()}}})
	first.server.Stop()
	_, err = c.Get(limited(t), "key")
	check(t, err)
}

func TestAWriteThatIsTooLargeForTheMemberIsRejected(t *testing.T) {
	_, err := connectTo(t, startFake(t)).Put(limited(t), "key", strings.Repeat("v", 5<<20))
	if err == nil || errors.Is(err, ErrUnknownOutcome) || !strings.Contains(err.Error(), overLimit) {
		t.Fatal(err)
	}
}

func TestOnlyAContextWithoutFixedEndpointsDiscoversMembers(t *testing.T) {
	m, other := startFake(t), startFake(t)
	m.listed.Store(other.url())
	for _, fixed := range []bool{false, true} {
		storeContext(t, newContextsFile(t), fields{"endpoints": m.url(), "fixed-endpoints": fixed})
		c := mustConnect(t)
		_, err := c.Get(limited(t), "key")
		check(t, err)
		c.mu.Lock()
		if (len(c.members.discovered) == 0) != fixed {
			t.Errorf("fixed is %v, and it has discovered %v", fixed, c.members.discovered)
		}
		c.mu.Unlock()
	}
}

func TestConnectRefusesTheClusterThatKvctlHasSeenReplaced(t *testing.T) {
	path := newContextsFile(t)
	writeJSON(t, path+"-recoveries/app", fields{"origin": -5, "cluster": 2, "rank": 3, "revision": 9, "endpoints": "https://new:2379"})
	old := &timelinesResponse{Timelines: &timelines{Origin: 1<<64 - 5}, Succession: &succession{Rank: 2}}
	unrelated := &timelinesResponse{Timelines: &timelines{Origin: 6}, Succession: &succession{}}
	for list, want := range map[string]bool{"old,new": true, "old": false} {
		storeContext(t, path, fields{"endpoints": list})
		if r := mustConnect(t).members.recovery; r.replaced(old) != want || r.replaced(unrelated) {
			t.Errorf("%s: %+v", list, r)
		}
	}
}
