package cli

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
)

// maxCAFileSize limits the size of a CA file, in bytes. A bundle of all public CAs is about 250 KiB.
const maxCAFileSize = 4 << 20

// printCAHint tells the user how to obtain the CA certificate.
const printCAHint = "Run `sudo drover operator ca cert` on a server to print the cluster's CA certificate"

// TrustedCA is the set of CAs whose certificates a command accepts.
type TrustedCA struct {
	Certs    []*x509.Certificate
	System   bool   // also trust the system's CAs
	Source   string // for messages: a flag, a variable or a context; "" for the system's CAs alone
	Explicit bool   // set by a flag or an environment variable
}

// chooseCA returns the CAs to trust. The order of precedence is flags, the environment, the context and the system's
// CAs.
func (a *App) chooseCA(addrs []string) (TrustedCA, error) {
	secure := slices.ContainsFunc(addrs, func(addr string) bool { return strings.HasPrefix(addr, "https:") })
	ca, err := a.ExplicitCA(secure)
	if err != nil || ca.Explicit {
		return ca, err
	}
	text := cmp.Or(a.Context.Authority, a.Context.ClusterCA)
	if text == "" || !a.contextApplies() {
		return TrustedCA{System: true}, nil
	}
	ca = TrustedCA{System: a.Context.Authority == "", Source: a.contextSource()}
	if ca.Certs, err = ParseCertificates([]byte(text)); err != nil {
		return ca, fmt.Errorf("read the CA certificate of %s: %w\n  Replace it: drover context set %s --ca-cert <file>",
			ca.Source, err, a.Context.Name)
	}
	return ca, nil
}

// ExplicitCA reads the CA certificates named by a flag or, if env is set, by an environment variable.
func (a *App) ExplicitCA(env bool) (TrustedCA, error) {
	type source struct {
		from, value string
		dir         bool
	}
	sources := []source{{"--ca-cert", a.caCert, false}, {"--ca-path", a.caPath, true}}
	for _, name := range []string{"DROVER_CACERT", "DROVER_CAPATH", "NOMAD_CACERT", "NOMAD_CAPATH"} {
		if env {
			sources = append(sources, source{name, a.Getenv(name), strings.HasSuffix(name, "PATH")})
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
			return TrustedCA{}, fmt.Errorf("%s: %w\n  %s", s.from, err, printCAHint)
		}
		return TrustedCA{Certs: certs, Source: s.from, Explicit: true}, nil
	}
	return TrustedCA{}, nil
}

// readCA parses the certificates in the file named by value. The value may also be the PEM text itself, as CI systems
// store it in environment variables.
func (a *App) readCA(value string) ([]*x509.Certificate, error) {
	if isPEM(value) {
		return ParseCertificates([]byte(value))
	}
	const maxNameLen = 255
	if len(filepath.Base(value)) > maxNameLen || strings.Contains(value, "\n") {
		return nil, errors.New("the value is neither a file name nor a PEM certificate")
	}
	data, err := a.ReadInput(value, maxCAFileSize)
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) {
		return nil, fmt.Errorf("cannot read %s: %w", value, pathErr.Err)
	}
	if err != nil {
		return nil, err
	}
	certs, err := ParseCertificates(data)
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", value, err)
	}
	return certs, nil
}

// readCADir reads the certificates in the files of a directory. Other files, such as keys, are skipped.
func (a *App) readCADir(dir string) ([]*x509.Certificate, error) {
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
