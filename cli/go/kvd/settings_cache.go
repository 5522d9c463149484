package kvd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const cacheMagic = "kvd settings "

// settingsCache is a file with a line that names the key, and then the document. The Python package
// uses the same format.
type settingsCache struct{ path, key string }

func (c settingsCache) header() []byte { return fmt.Appendf(nil, "%s%x\n", cacheMagic, c.key) }

// checkRegular rejects a pipe, which would block, and a device, which must not be replaced.
func (c settingsCache) checkRegular() error {
	if file, err := os.Stat(c.path); err == nil && !file.Mode().IsRegular() {
		return errors.New("it is not a regular file")
	}
	return nil
}

func (c settingsCache) read() ([]byte, error) {
	if err := c.checkRegular(); err != nil {
		return nil, err
	}
	content, err := os.ReadFile(c.path)
	if err != nil {
		return nil, err
	}
	document, ok := bytes.CutPrefix(content, c.header())
	if !ok {
		return nil, errors.New("it was not written for this key; give each key its own file")
	}
	return document, nil
}

// write replaces the file atomically, so processes can share it. Its mode is 0600.
func (c settingsCache) write(document []byte) error {
	if err := c.checkRegular(); err != nil {
		return err
	}
	old, err := os.ReadFile(c.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if magic := []byte(cacheMagic); !bytes.HasPrefix(old, magic) && !bytes.HasPrefix(magic, old) {
		return errors.New("it has other content; delete it, or choose another file")
	}
	part, err := os.CreateTemp(filepath.Dir(c.path), ".kvd-")
	if err != nil {
		return err
	}
	defer os.Remove(part.Name())
	_, err = part.Write(append(c.header(), document...))
	if err = errors.Join(err, part.Sync(), part.Close()); err != nil {
		return err
	}
	return os.Rename(part.Name(), c.path)
}
