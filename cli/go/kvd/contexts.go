package kvd

// Reads the contexts file of kvctl, and never writes it. Unknown fields are ignored, because a newer
// kvctl may add some.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	loginRemedy = "; to create a context, run kvctl login"
	nameRemedy  = "; pass a context's name, or set KVCTL_CONTEXT"
)

// storedContext has the fields of cli/context_file.c.
type storedContext struct {
	Endpoints         string `json:"endpoints"`
	DiscoverySRV      string `json:"discovery-srv"`
	Fixed             bool   `json:"fixed-endpoints"`
	CA                string `json:"cacert"`
	Cert              string `json:"cert"`
	Key               string `json:"key"`
	InsecureTransport *bool  `json:"insecure-transport"` // nil: true
	SkipVerify        bool   `json:"insecure-skip-tls-verify"`
	User              string `json:"user"`
	PasswordFile      string `json:"password-file"`
	TokenFile         string `json:"token-file"`
}

type contextsFile struct {
	Current  string                     `json:"current"`
	Contexts map[string]json.RawMessage `json:"contexts"`
}

// setting returns the variable for an option of kvctl.
func setting(option string) string {
	return cmp.Or(os.Getenv("KVCTL_"+option), os.Getenv("ETCDCTL_"+option))
}

// contextsPath also reports whether the environment has named the file or its directory.
func contextsPath() (path string, named bool, err error) {
	if path = os.Getenv("KVCTL_CONTEXTS_FILE"); path != "" {
		path, err = filepath.Abs(path)
		return path, true, err
	}
	if config := os.Getenv("XDG_CONFIG_HOME"); filepath.IsAbs(config) {
		return filepath.Join(config, "kvctl", "contexts.json"), true, nil
	}
	home := os.Getenv("HOME")
	if named = filepath.IsAbs(home); !named {
		account, err := user.LookupId(strconv.Itoa(os.Geteuid()))
		if err != nil || !filepath.IsAbs(account.HomeDir) {
			return "", false, errors.New("this account has no home directory, and KVCTL_CONTEXTS_FILE is not set")
		}
		home = account.HomeDir
	}
	return filepath.Join(home, ".config", "kvctl", "contexts.json"), named, nil
}

// readContexts treats a missing or empty file as one without contexts.
func readContexts(path string) (file contextsFile, err error) {
	text, err := readTextFile(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return file, nil
	} else if err != nil {
		return file, err
	} else if err = json.Unmarshal(text, &file); err != nil {
		return file, fmt.Errorf("%s is not a valid contexts file: %w", path, err)
	}
	return file, nil
}

// nestedSetting is like setting, but applies KVCTL_NESTED_CLUSTER to a variable that an enclosing kvctl
// has overridden.
func nestedSetting(option string) (string, error) {
	variable := "KVCTL_" + option
	if os.Getenv(variable) == "" {
		variable = "ETCDCTL_" + option
	}
	value, selector := os.Getenv(variable), os.Getenv("KVCTL_NESTED_CLUSTER")
	switch {
	case value == "" || selector == "exported" || value != os.Getenv("KVCTL_INHERITED_OVERRIDDEN_"+variable):
		return value, nil
	case selector == "enclosing":
		return "", nil
	}
	return "", fmt.Errorf("the enclosing kvctl has overridden %s, so the cluster is ambiguous; pass a context's name, "+
		"or set KVCTL_NESTED_CLUSTER to enclosing or exported", variable)
}

// defaultContext returns the name of the context that kvctl would use, or "" for the current one.
// Where kvctl would use other endpoints, the current context could be another cluster.
func defaultContext() (string, error) {
	if name, err := nestedSetting("CONTEXT"); name != "" || err != nil {
		return name, err
	}
	for _, option := range []string{"ENDPOINTS", "DISCOVERY_SRV"} {
		if value, err := nestedSetting(option); err != nil {
			return "", err
		} else if value != "" && value != os.Getenv("KVCTL_INHERITED_"+option) {
			return "", errors.New("the current context does not apply while a variable such as KVCTL_ENDPOINTS is set" + nameRemedy)
		}
	}
	switch {
	case os.Getenv("KVCTL_INHERITED_CONTEXT") != "":
		return os.Getenv("KVCTL_INHERITED_CONTEXT"), nil
	case os.Getenv("KVCTL_INHERITED_ENDPOINTS") != "" || os.Getenv("KVCTL_INHERITED_DISCOVERY_SRV") != "":
		return "", errors.New("the enclosing kvctl uses no context" + nameRemedy)
	}
	return "", nil
}

func currentContext(path string, named bool) (string, error) {
	if !named {
		return "", errors.New("the current context does not apply without HOME" + nameRemedy)
	}
	file, err := readContexts(path)
	if err == nil && file.Current == "" {
		err = fmt.Errorf("%s has no current context", path)
	}
	return file.Current, err
}

// contextLocation is an entry of the contexts file, or a login directory.
type contextLocation struct {
	name         string
	load         func() (storedContext, error)
	recoveryFile string
	remedy       string // appended to an error
}

func locateContext(name string) (location contextLocation, err error) {
	if name == "" {
		if name, err = defaultContext(); err != nil {
			return location, err
		}
	}
	if strings.Contains(name, "/") {
		return locateLoginDir(name)
	}
	path, named, err := contextsPath()
	if err == nil && name == "" {
		name, err = currentContext(path, named)
	}
	return contextLocation{name: name, recoveryFile: filepath.Join(path+"-recoveries", name), remedy: loginRemedy,
		load: func() (storedContext, error) { return readContext(path, name) }}, err
}

func readContext(path, name string) (stored storedContext, err error) {
	file, err := readContexts(path)
	if err != nil {
		return stored, err
	}
	text, found := file.Contexts[name]
	if !found {
		return stored, fmt.Errorf("%s has no such context", path)
	}
	if err = json.Unmarshal(text, &stored); err != nil {
		return stored, fmt.Errorf("%s: %w", path, err)
	}
	for option, given := range map[string]bool{"discovery-srv": stored.DiscoverySRV != "",
		"token-file": stored.TokenFile != "", "insecure-skip-tls-verify": stored.SkipVerify} {
		if given {
			return stored, fmt.Errorf("the Go package does not support --%s", option)
		}
	}
	return stored, nil
}

// wantsTLS applies to the endpoints without a scheme.
func (s storedContext) wantsTLS() bool {
	return s.CA != "" || s.Cert != "" || s.Key != "" || s.InsecureTransport != nil && !*s.InsecureTransport
}

// password follows the rules of cli/lib/password_file.c.
func (s storedContext) password() (string, error) {
	if s.User == "" {
		return "", nil
	}
	if s.PasswordFile == "" {
		if setting("PASSWORD") == "" {
			return "", fmt.Errorf("the user %q needs --password-file in the context, or KVCTL_PASSWORD", s.User)
		}
		return setting("PASSWORD"), nil
	}
	if facts, err := os.Stat(s.PasswordFile); err == nil && !facts.Mode().IsRegular() {
		return "", fmt.Errorf("the password file %s is not a regular file", s.PasswordFile)
	}
	text, err := readTextFile(s.PasswordFile)
	if err != nil {
		return "", err
	}
	line, rest, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" || strings.TrimSpace(rest) != "" {
		return "", fmt.Errorf("the password file %s must contain exactly one line", s.PasswordFile)
	}
	return line, nil
}

// readRecovery returns the recovery that kvctl has followed with a context (cli/trust/context_mark.c).
// It does not apply if the context has since been given other endpoints. A damaged file is no record.
func readRecovery(file string, configured []string) recovery {
	var mark struct {
		Origin, Cluster, Rank, Revision int64
		Endpoints                       string
	}
	text, err := readTextFile(file)
	if err != nil || json.Unmarshal(text, &mark) != nil {
		return recovery{}
	}
	seenAt, _ := parseEndpoints(mark.Endpoints, false)
	for _, seen := range seenAt {
		if slices.ContainsFunc(configured, func(own string) bool { return address(own) == address(seen) }) {
			return recovery{uint64(mark.Origin), mark.Rank, uint64(mark.Cluster), mark.Revision}
		}
	}
	return recovery{}
}
