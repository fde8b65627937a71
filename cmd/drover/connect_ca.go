package main

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/clienttls"
)

// maxCAFile bounds a file of CA certificates, in bytes. A bundle of all public CAs has about 250 KiB.
const maxCAFile = 4 << 20

// printCAAdvice says where a CA certificate comes from.
const printCAAdvice = "`sudo drover operator ca cert` on a server prints the cluster's CA certificate"

// trustedCA is whose certificates a command accepts.
type trustedCA struct {
	certs  []*x509.Certificate
	system bool   // also this machine's CAs
	from   string // for messages: a flag, a variable or a context; "" for this machine's CAs alone
	named  bool   // by a flag or a variable
}

// chooseCA applies the precedence: flags, the environment, the context, this machine's CAs.
func (a *app) chooseCA(addrs []string) (trustedCA, error) {
	secure := slices.ContainsFunc(addrs, func(addr string) bool { return strings.HasPrefix(addr, "https:") })
	ca, err := a.namedCA(secure)
	if err != nil || ca.named {
		return ca, err
	}
	text := cmp.Or(a.saved.Authority, a.saved.ClusterCA)
	if text == "" || !a.contextApplies() {
		return trustedCA{system: true}, nil
	}
	ca = trustedCA{system: a.saved.Authority == "", from: fmt.Sprintf("context %q", a.saved.Name)}
	if ca.certs, err = clienttls.Parse([]byte(text)); err != nil {
		return ca, fmt.Errorf("read the CA certificate of %s: %w\n  Replace it: drover context set %s --ca-cert <file>",
			ca.from, err, a.saved.Name)
	}
	return ca, nil
}

// namedCA reads the CA certificates that a flag names or, with env, a variable.
func (a *app) namedCA(env bool) (trustedCA, error) {
	type source struct {
		from, value string
		dir         bool
	}
	sources := []source{{"--ca-cert", a.caCert, false}, {"--ca-path", a.caPath, true}}
	for _, name := range []string{"DROVER_CACERT", "DROVER_CAPATH", "NOMAD_CACERT", "NOMAD_CAPATH"} {
		if env {
			sources = append(sources, source{name, a.getenv(name), strings.HasSuffix(name, "PATH")})
		}
	}
	for _, s := range sources {
		if s.value == "" {
			continue
		}
		read := a.readCA
		if s.dir {
			read = a.readCADir
		}
		certs, err := read(s.value)
		if err != nil {
			return trustedCA{}, fmt.Errorf("%s: %w\n  %s", s.from, err, printCAAdvice)
		}
		return trustedCA{certs: certs, from: s.from, named: true}, nil
	}
	return trustedCA{}, nil
}

// readCA reads the certificates in a file, or in the value itself: CI systems keep them in variables.
func (a *app) readCA(value string) ([]*x509.Certificate, error) {
	if clienttls.IsPEM(value) {
		return clienttls.Parse([]byte(value))
	}
	const longestName = 255
	if len(filepath.Base(value)) > longestName || strings.Contains(value, "\n") {
		return nil, errors.New("the value is neither a file name nor a certificate in PEM")
	}
	data, err := a.readInput(value, maxCAFile)
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return nil, fmt.Errorf("cannot read %s: %w", value, failed.Err)
	}
	if err != nil {
		return nil, err
	}
	certs, err := clienttls.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", value, err)
	}
	return certs, nil
}

// readCADir reads the certificates in the files of a directory. Other files, such as keys, are skipped.
func (a *app) readCADir(dir string) ([]*x509.Certificate, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if certs, err := a.readCA(path); err == nil {
			all = append(all, certs...)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no file in %s contains a certificate", dir)
	}
	return all, nil
}
