package main

import (
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"kvd.invalid/kvd.git/cli/go/kvdtest"
)

func TestTheHolderWrites(t *testing.T) {
	client := kvdtest.Start(t).Etcd
	work := func() (string, error) { return "42", nil }
	if err := write(t.Context(), client, "jobs", "/result", work); err != nil {
		t.Fatal(err)
	}
	if res, err := client.Get(t.Context(), "/result"); err != nil || res.Count != 1 || string(res.Kvs[0].Value) != "42" {
		t.Fatal(res, err)
	}
}

func TestAFormerHolderWritesNothing(t *testing.T) {
	client := kvdtest.Start(t).Etcd
	loseLock := func() (string, error) {
		_, err := client.Delete(t.Context(), "jobs/", clientv3.WithPrefix())
		return "42", err
	}
	if err := write(t.Context(), client, "jobs", "/result", loseLock); err == nil || !strings.Contains(err.Error(), "lost") {
		t.Fatal(err)
	}
	if res, err := client.Get(t.Context(), "/result"); err != nil || res.Count != 0 {
		t.Fatal(res, err)
	}
}
