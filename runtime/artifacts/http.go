package artifacts

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/drover-io/drover/internal/sources"
	"github.com/drover-io/drover/runtime"
)

const (
	maxBytes = 100 << 30 // of one artifact, packed and unpacked
	maxList  = 10 << 20  // of a list of checksums
	stall    = time.Minute
	hops     = 10 // of redirects
)

// request asks a server. read must be called with the answer's body before stall has passed, and again for each part.
func request(u *url.URL, d runtime.Download, headers bool, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	watch := time.AfterFunc(stall, func() { cancel(fmt.Errorf("the server was silent for %s", stall)) })
	defer watch.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", "drover")
	for name, value := range d.Headers {
		if headers {
			req.Header.Set(name, value)
		}
	}
	if host := req.Header.Get("Host"); host != "" {
		req.Host = host
	}
	client := http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{InsecureSkipVerify: d.Insecure},
			DisableCompression: true, // a file is wanted as it is
			ForceAttemptHTTP2:  true,
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) >= hops {
				return fmt.Errorf("more than %d redirects", hops)
			}
			for name := range d.Headers {
				if next.URL.Host != u.Host || next.URL.Scheme != u.Scheme {
					next.Header.Del(name) // they are for this server
				}
			}
			return nil
		},
	}
	res, err := client.Do(req)
	if err != nil {
		return explainHTTP(ctx, err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return answered(res)
	}
	err = read(reader(func(p []byte) (int, error) {
		watch.Reset(stall)
		return res.Body.Read(p)
	}))
	return explainHTTP(ctx, err)
}

type reader func([]byte) (int, error)

func (r reader) Read(p []byte) (int, error) { return r(p) }

func answered(res *http.Response) error {
	hint := ""
	switch res.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		hint = ": give credentials in headers { Authorization = … }, or in the source"
	case http.StatusNotFound, http.StatusGone:
		hint = ": check the source"
	}
	return fmt.Errorf("%s answers %s%s", res.Request.URL.Host, res.Status, hint)
}

// explainHTTP leaves out URLs, which may hold credentials, and says what helps.
func explainHTTP(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if asked, ok := errors.AsType[*url.Error](err); ok {
		err = asked.Err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; install the server's authority on the node, or set insecure = true", err)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("%w; check the source, and the node's name servers", err)
	}
	return err
}

// download fetches a file.
func download(u *url.URL, d runtime.Download, to string) error {
	return request(u, d, true, func(body io.Reader) error { return save(to, body) })
}

// save writes a file.
func save(to string, from io.Reader) error {
	file, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	n, err := io.Copy(file, io.LimitReader(from, maxBytes+1))
	if err == nil && n > maxBytes {
		err = tooBig()
	}
	return errors.Join(err, file.Close())
}

func tooBig() error { return refuse("it is larger than %d GiB", maxBytes>>30) }

// readList reads a list of checksums. Its server is sent the headers only where it is the file's.
func readList(file *url.URL, list string, d runtime.Download) (string, error) {
	s, err := sources.Parse(list, nil)
	if err != nil {
		return "", permanent{err}
	}
	var text bytes.Buffer
	read := func(r io.Reader) error { _, err := io.Copy(&text, io.LimitReader(r, maxList)); return err }
	if s.Kind != sources.File {
		err = request(s.URL, d, s.URL.Host == file.Host && s.URL.Scheme == file.Scheme, read)
		return text.String(), err
	}
	f, err := d.LocalFiles.Open(s.URL.Path)
	if err != nil {
		return "", explainLocal(err)
	}
	defer f.Close()
	err = read(f)
	return text.String(), err
}

// digest is a file's checksum in hexadecimal.
func digest(name string, h hash.Hash) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}

// modeOf is what may be done with a file that came without permissions: a program is there to be run.
func modeOf(name string) os.FileMode {
	f, err := os.Open(name)
	if err != nil {
		return 0o644
	}
	defer f.Close()
	start := make([]byte, 4)
	n, _ := io.ReadFull(f, start)
	if start = start[:n]; bytes.HasPrefix(start, []byte("#!")) || bytes.Equal(start, []byte("\x7fELF")) {
		return 0o755
	}
	return 0o644
}
