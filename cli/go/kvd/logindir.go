package kvd

// A directory from "kvctl login --dir" as a context (cli/lib/login_dir.c).

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// locateLoginDir does not clean the path, which would change the meaning of ".." after a symbolic link.
func locateLoginDir(dir string) (contextLocation, error) {
	if !filepath.IsAbs(dir) {
		working, err := os.Getwd()
		if err != nil {
			return contextLocation{}, err
		}
		dir = working + "/" + dir
	}
	dir = dir[:1] + strings.TrimRight(dir[1:], "/")
	return contextLocation{name: dir, recoveryFile: dir + "/recovery.json",
		load: func() (storedContext, error) { return readLoginDir(dir) }}, nil
}

func readLoginDir(dir string) (stored storedContext, err error) {
	text, err := readTextFile(dir + "/renewal.json")
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return stored, fmt.Errorf("not a login directory: it has no renewal.json; create one with kvctl login TOKEN --dir %s", dir)
	} else if err != nil {
		return stored, fmt.Errorf("%w; the program's user needs access to the directory and its files", err)
	}
	var state struct{ Endpoints string }
	if json.Unmarshal(text, &state) != nil || state.Endpoints == "" {
		return stored, errors.New("renewal.json is damaged; run kvctl login again")
	}
	return storedContext{Endpoints: state.Endpoints, CA: dir + "/ca.crt", Cert: dir + "/client.crt", Key: dir + "/client.key"}, nil
}
