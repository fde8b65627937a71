package operator

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"strings"
	"sync"
	"time"
)

// maxBundleFile limits the size of one file in a bundle, in bytes.
const maxBundleFile = 64 << 20

// bundle is an archive being written. It is safe for concurrent use.
type bundle struct {
	name    string // name of the top-level directory
	path    string
	modTime time.Time

	mu    sync.Mutex
	f     *os.File
	zip   *gzip.Writer
	tar   *tar.Writer
	files int
	errs  []string
}

// newBundle creates an archive under a temporary name. It is renamed to path when it is closed.
func newBundle(path, name string, modTime time.Time) (*bundle, error) {
	f, err := os.OpenFile(path+".part", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) // jobs may contain secrets
	if err != nil {
		return nil, err
	}
	zip := gzip.NewWriter(f)
	return &bundle{name: name, path: path, modTime: modTime, f: f, zip: zip, tar: tar.NewWriter(zip)}, nil
}

// fileName converts the name of an agent to a safe file name.
func fileName(s string) string {
	s = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' {
			return r
		}
		return '_'
	}, s)
	return s[:min(len(s), 64)]
}

// put adds a file to the archive.
func (b *bundle) put(name string, data []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	head := &tar.Header{Name: path.Join(b.name, name), Mode: 0o600, Size: int64(len(data)), ModTime: b.modTime,
		Format: tar.FormatPAX}
	if err := b.tar.WriteHeader(head); err != nil {
		return err
	}
	_, err := b.tar.Write(data)
	b.files++
	return err
}

// recordError records err for errors.txt, unless it is nil.
func (b *bundle) recordError(name string, err error) {
	if err == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.errs = append(b.errs, fmt.Sprintf("%s: %s", name, strings.ReplaceAll(err.Error(), "\n", " ")))
}

// close writes errors.txt, moves the archive to its final path and returns its size.
func (b *bundle) close() (size int64, err error) {
	text := "No errors.\n"
	if len(b.errs) > 0 {
		text = strings.Join(b.errs, "\n") + "\n"
	}
	err = errors.Join(b.put("errors.txt", []byte(text)), b.tar.Close(), b.zip.Close())
	if info, serr := b.f.Stat(); serr == nil {
		size = info.Size()
	}
	if err = errors.Join(err, b.f.Close()); err == nil {
		err = os.Rename(b.f.Name(), b.path)
	}
	return size, err
}

// discard removes the incomplete archive.
func (b *bundle) discard() error {
	return errors.Join(b.f.Close(), os.Remove(b.f.Name()))
}

// redacted is the placeholder for a secret.
const redacted = "(redacted)"

// secretKeyPattern returns a pattern that matches the keys of secret values.
func secretKeyPattern() *regexp.Regexp {
	return regexp.MustCompile(`(?i)(passw|secret|token|credential|api_?key|private_?key|access_?key|auth|encrypt)`)
}

// redactedJSON formats a value as JSON, without environment variables and secrets.
func redactedJSON(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var plain any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber() // a float64 cannot hold nanosecond timestamps exactly
	if err := dec.Decode(&plain); err != nil {
		return nil, err
	}
	out, err := json.MarshalIndent(redact(plain, secretKeyPattern(), false), "", "  ")
	return append(out, '\n'), err
}

// redact replaces the secrets in a JSON value. If all is set, it replaces every string.
func redact(v any, secret *regexp.Regexp, all bool) any {
	switch v := v.(type) {
	case string:
		if all && v != "" {
			return redacted
		}
	case []any:
		for i := range v {
			v[i] = redact(v[i], secret, all)
		}
	case map[string]any:
		for k := range v {
			v[k] = redact(v[k], secret, all || k == "Env" || secret.MatchString(k))
		}
	}
	return v
}
