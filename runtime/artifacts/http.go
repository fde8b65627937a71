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

	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state/sources"
)

const (
	maxBytes        = 100 << 30 // per artifact, both packed and unpacked
	maxChecksumList = 10 << 20  // size of a checksum file
	stallTimeout    = time.Minute
	maxRedirects    = 10
)

// request sends a GET request and passes the response body to read. It fails if the server sends nothing for
// stallTimeout.
func request(u *url.URL, d order, sendHeaders bool, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	stallTimer := time.AfterFunc(stallTimeout, func() {
		cancel(fmt.Errorf("the server sent no data for %s", stallTimeout))
	})
	defer stallTimer.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", "drover")
	for name, value := range d.Headers {
		if sendHeaders {
			req.Header.Set(name, value)
		}
	}
	if host := req.Header.Get("Host"); host != "" {
		req.Host = host
	}

	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{InsecureSkipVerify: d.Insecure},
		DisableCompression: true, // download the file byte for byte
		ForceAttemptHTTP2:  true,
	}
	d.Guard.Restrict(transport, net.Dialer{}, netguard.Exceptions{})
	client := http.Client{
		Transport: transport,
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) >= maxRedirects {
				return fmt.Errorf("more than %d redirects", maxRedirects)
			}
			for name := range d.Headers {
				if next.URL.Host != u.Host || next.URL.Scheme != u.Scheme {
					next.Header.Del(name) // the headers are only for the original server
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
		return statusError(res)
	}
	err = read(readerFunc(func(p []byte) (int, error) {
		stallTimer.Reset(stallTimeout)
		return res.Body.Read(p)
	}))
	return explainHTTP(ctx, err)
}

type readerFunc func([]byte) (int, error)

func (r readerFunc) Read(p []byte) (int, error) { return r(p) }

func statusError(res *http.Response) error {
	hint := ""
	switch res.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden:
		hint = ": set credentials in headers { Authorization = … } or in the source URL"
	case http.StatusNotFound, http.StatusGone:
		hint = ": check the source URL"
	}
	return fmt.Errorf("%s responded with %s%s", res.Request.URL.Host, res.Status, hint)
}

// explainHTTP strips the URL, which may contain credentials, from an error and adds a hint.
func explainHTTP(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; install the server's CA certificate on the node, or set insecure = true", err)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("%w; check the source URL and the node's DNS servers", err)
	}
	return err
}

// download saves the content at u to a file.
func download(u *url.URL, d order, to string) error {
	return request(u, d, true, func(body io.Reader) error { return save(to, body) })
}

// save copies at most maxBytes to a new file.
func save(to string, from io.Reader) error {
	file, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	n, err := io.Copy(file, io.LimitReader(from, maxBytes+1))
	if err == nil && n > maxBytes {
		err = tooLargeError()
	}
	return errors.Join(err, file.Close())
}

func tooLargeError() error { return permanentf("the artifact is larger than %d GiB", maxBytes>>30) }

// readChecksumList fetches a checksum file. The job's headers are sent only if it is on the same server as the
// artifact.
func readChecksumList(file *url.URL, list string, d order) (string, error) {
	s, err := sources.Parse(list, nil)
	if err != nil {
		return "", permanentError{err}
	}
	var text bytes.Buffer
	read := func(r io.Reader) error { _, err := io.Copy(&text, io.LimitReader(r, maxChecksumList)); return err }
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

// digest returns the checksum of a file in hexadecimal.
func digest(name string, h hash.Hash) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), err
}

// defaultMode returns the mode for a file that came without one. Scripts and ELF binaries are executable.
func defaultMode(name string) os.FileMode {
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
