package kvd

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"
)

func writeLoginDir(t *testing.T, dir, endpoints string) {
	writeJSON(t, dir+"/renewal.json", fields{"endpoints": endpoints, "user": "ignored"})
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	check(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	for name, block := range map[string]*pem.Block{"ca.crt": {Type: "CERTIFICATE", Bytes: cert},
		"client.crt": {Type: "CERTIFICATE", Bytes: cert}, "client.key": {Type: "PRIVATE KEY", Bytes: key}} {
		check(t, os.WriteFile(dir+"/"+name, pem.EncodeToMemory(block), 0o600))
	}
}

func TestARelativeLoginDirIsFollowedAfterAChangeOfDirectory(t *testing.T) {
	check(t, os.WriteFile(newContextsFile(t), []byte("{"), 0o600))
	first, second, parent := startFake(t), startFake(t), t.TempDir()
	writeLoginDir(t, parent+"/login", first.url())
	writeJSON(t, parent+"/login/recovery.json", fields{"origin": 5, "rank": 3, "endpoints": first.url()})
	t.Chdir(parent)
	t.Setenv("KVCTL_CONTEXT", "login/")
	c := mustConnect(t)
	if c.members.recovery == (recovery{}) {
		t.Error("the recovery was not read")
	}
	t.Chdir("/")
	writeLoginDir(t, parent+"/login", second.url())
	first.server.Stop()
	_, err := c.Get(limited(t), "key")
	check(t, err)
}

func TestAnUnusableLoginDirIsAnError(t *testing.T) {
	storeContext(t, newContextsFile(t), fields{"endpoints": "app"})
	for text, want := range map[string]string{"": "not a login directory", "[]": "damaged", "{}": "damaged",
		"\uFEFF{\"endpoints\": \"a\"}\r\n": "ca.crt"} {
		dir := t.TempDir()
		if text != "" {
			check(t, os.WriteFile(dir+"/renewal.json", []byte(text), 0o600))
		}
		if _, err := Connect(dir); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), dir) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestEtcdConfigHasTheUserAndNeverDropsTLS(t *testing.T) {
	path := newContextsFile(t)
	t.Setenv("KVCTL_PASSWORD", "secret")
	storeContext(t, path, fields{"endpoints": "a,b", "user": "app"})
	config, err := EtcdConfig("")
	if err != nil || len(config.Endpoints) != 2 || config.Username != "app" || config.Password != "secret" || config.DialOptions != nil {
		t.Fatal(config, err)
	}
	storeContext(t, path, fields{"endpoints": "http://a,https://b"})
	if _, err = EtcdConfig(""); err == nil || !strings.Contains(err.Error(), "cannot mix") {
		t.Fatal(err)
	}
}
