package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// stallTimeout is how long a download may make no progress.
const stallTimeout = 30 * time.Second

var errStalled = fmt.Errorf("the server sent no data for %s", stallTimeout)

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("the server responded with %d %s", int(e), http.StatusText(int(e)))
}

// Is makes a file that is missing on a server match one that is missing on disk.
func (e statusError) Is(target error) bool {
	return e == http.StatusNotFound && target == fs.ErrNotExist
}

// location is a path or a URL.
type location struct {
	path      string
	url       *url.URL // nil for a path
	transport http.RoundTripper
}

func parseLocation(from string, transport http.RoundTripper) (location, error) {
	if !strings.Contains(from, "://") {
		abs, err := filepath.Abs(from)
		return location{path: abs}, err
	}

	u, err := url.Parse(from) // the error would quote credentials
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return location{}, errors.New("the source must be a path, or a valid http:// or https:// URL")
	}

	if u.Path == "" {
		u.Path = "/"
	}
	return location{url: u, transport: transport}, nil
}

// String returns the location without credentials and query.
func (l location) String() string {
	if l.url == nil {
		return l.path
	}
	return (&url.URL{Scheme: l.url.Scheme, Host: l.url.Host, Path: l.url.Path}).String()
}

func (l location) base() string {
	if l.url == nil {
		return filepath.Base(l.path)
	}
	return path.Base(l.url.Path)
}

func (l location) join(name string) location {
	if l.url == nil {
		l.path = filepath.Join(l.path, name)
	} else {
		l.url = l.url.JoinPath(name)
	}
	return l
}

// open returns the content and its size, which is -1 if unknown.
func (l location) open(ctx context.Context) (io.ReadCloser, int64, error) {
	if l.url != nil {
		return l.download(ctx)
	}

	info, err := os.Stat(l.path)
	if err != nil {
		return nil, 0, errors.Unwrap(err) // the caller names the path
	}
	if !info.Mode().IsRegular() {
		return nil, 0, errors.New("it is not a regular file")
	}

	f, err := os.Open(l.path)
	return f, info.Size(), errors.Unwrap(err)
}

func (l location) download(ctx context.Context) (io.ReadCloser, int64, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	d := &download{ctx: ctx, cancel: cancel, timer: time.AfterFunc(stallTimeout, func() { cancel(errStalled) })}

	// Without Accept-Encoding, the client would decompress an archive that a server labels as encoded.
	req := &http.Request{Method: http.MethodGet, URL: l.url, Header: http.Header{"Accept-Encoding": {"identity"}}}
	client := http.Client{Transport: l.transport, CheckRedirect: checkRedirect}
	resp, err := client.Do(req.WithContext(ctx))
	if err != nil {
		defer d.Close()
		return nil, 0, d.explain(errors.Unwrap(err)) // the wrapper quotes the query
	}

	d.body = resp.Body
	if resp.StatusCode != http.StatusOK {
		defer d.Close()
		return nil, 0, statusError(resp.StatusCode)
	}
	return d, resp.ContentLength, nil
}

func checkRedirect(req *http.Request, via []*http.Request) error {
	switch {
	case len(via) >= 10:
		return errors.New("the server redirects too often")
	case via[0].URL.Scheme == "https" && req.URL.Scheme != "https":
		return errors.New("the server redirects from https to http, which is not authenticated")
	}

	req.Header.Del("Referer") // it contains the query
	return nil
}

// download is the body of a response, which fails if it stalls.
type download struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	body   io.ReadCloser
}

func (d *download) Read(b []byte) (int, error) {
	d.timer.Reset(stallTimeout)
	n, err := d.body.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = d.explain(err)
	}
	return n, err
}

func (d *download) explain(err error) error {
	switch {
	case d.ctx.Err() != nil:
		return context.Cause(d.ctx)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the connection was closed before the end of the file")
	}
	return err
}

func (d *download) Close() error {
	d.timer.Stop()
	d.cancel(nil)
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}
