package kvd

// TLS files that are read again for each connection. A tls.Config cannot do that for the CAs: its
// callbacks do not learn the IP address that the server's certificate must name.

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// WithTLSFiles returns an option for the DialOptions of a clientv3.Config, in place of its TLS field.
// All connections of that etcd client, and of a Client made from it, then use TLS and read the PEM
// files again, so that renewed certificates and a rotated CA need no restart. While a file cannot be
// used, its previous content applies.
//
// An empty caFile selects the system's CAs, and an empty certFile no client certificate. With an
// empty keyFile, the key is in certFile.
func WithTLSFiles(caFile, certFile, keyFile string) (grpc.DialOption, error) {
	files, err := openTLSFiles(caFile, certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("kvd: %w", err)
	}
	return grpc.WithTransportCredentials(files), nil
}

type tlsFiles struct {
	credentials.TransportCredentials // for the methods that need no files

	caFile, certFile, keyFile string

	mu      sync.Mutex
	roots   *x509.CertPool
	own     tls.Certificate
	trouble string // the last error that was logged
}

func openTLSFiles(caFile, certFile, keyFile string) (*tlsFiles, error) {
	if keyFile != "" && certFile == "" {
		return nil, fmt.Errorf("the key %s requires a certificate", keyFile)
	}
	f := &tlsFiles{TransportCredentials: credentials.NewTLS(nil),
		caFile: caFile, certFile: certFile, keyFile: cmp.Or(keyFile, certFile)}
	for _, path := range []*string{&f.caFile, &f.certFile, &f.keyFile} {
		if *path == "" || filepath.IsAbs(*path) {
			continue
		}
		absolute, err := filepath.Abs(*path)
		if err != nil {
			return nil, err
		}
		*path = absolute
	}
	return f, errors.Join(f.readRoots(), f.readOwn())
}

// readRoots rejects a truncated file, of which AppendCertsFromPEM would accept the beginning.
func (f *tlsFiles) readRoots() error {
	if f.caFile == "" {
		return nil
	}
	text, err := readTextFile(f.caFile)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) || isTruncated(text) {
		return fmt.Errorf("%s contains no PEM certificate, or an incomplete one", f.caFile)
	}
	f.roots = roots
	return nil
}

func isTruncated(text []byte) bool {
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return bytes.Contains(text, []byte("-----BEGIN"))
		}
		text = rest
	}
}

func readKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := readTextFile(certFile)
	key, keyErr := readTextFile(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

func (f *tlsFiles) readOwn() error {
	if f.certFile == "" {
		return nil
	}
	own, err := readKeyPair(f.certFile, f.keyFile)
	if err != nil {
		return fmt.Errorf("%s and %s: %w", f.certFile, f.keyFile, err)
	}
	f.own = own
	return nil
}

func (f *tlsFiles) config() *tls.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := errors.Join(f.readRoots(), f.readOwn()); err == nil {
		f.trouble = ""
	} else if err.Error() != f.trouble {
		f.trouble = err.Error()
		logLater(slog.LevelWarn, "kvd: using the previously loaded TLS files", "error", err)
	}
	own := f.own
	return &tls.Config{RootCAs: f.roots, MinVersion: tls.VersionTLS12,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &own, nil
		}}
}

func (f *tlsFiles) ClientHandshake(ctx context.Context, authority string,
	conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(f.config()).ClientHandshake(ctx, authority, conn)
}

// Clone shares the previous content of the files.
func (f *tlsFiles) Clone() credentials.TransportCredentials { return f }
