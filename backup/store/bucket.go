package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
)

const (
	dialTimeout = 10 * time.Second
	// stallTimeout ends a connection on which nothing moves in either direction.
	stallTimeout = time.Minute
	// attempts applies to requests that can be repeated. restic repeats the uploads that it streams.
	attempts = 4
	// regionRetry is the first delay between lookups of the region.
	regionRetry = 100 * time.Millisecond
)

// bucket is a location on an S3-compatible server.
type bucket struct {
	Location
	core     *minio.Core
	tempDir  string
	needsMD5 atomic.Bool
}

func openBucket(l Location, cfg Config) (Store, error) {
	keys := cfg.Credentials
	if keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return nil, fmt.Errorf("%w: %s needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", ErrCredentials, l)
	}

	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, TLSHandshakeTimeout: dialTimeout,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: stallTimeout / 2, DisableCompression: true,
	}
	if cfg.CACert != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(cfg.CACert)) {
			return nil, fmt.Errorf("%w: the CA certificate of %s is not in PEM format", ErrLocation, l)
		}
	}

	scheme, host, _ := strings.Cut(l.Endpoint, "://")
	core, err := minio.NewCore(host, &minio.Options{
		Creds:  credentials.NewStaticV4(keys.AccessKeyID, keys.SecretAccessKey, ""),
		Secure: scheme == "https", Region: cfg.Region, Transport: regionRetrier{transport}, MaxRetries: attempts,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrLocation, l, err)
	}
	return &bucket{Location: l, core: core, tempDir: cmp.Or(cfg.TempDir, os.TempDir())}, nil
}

func (b *bucket) key(name string) string { return path.Join(b.Prefix, name) }

func (b *bucket) Size(ctx context.Context, name string) (int64, error) {
	ctx, cancel := withSmallTimeout(ctx, b)
	defer cancel()

	info, err := b.core.StatObject(ctx, b.Bucket, b.key(name), minio.StatObjectOptions{})
	return info.Size, b.explain(ctx, name, err, ErrCredentials)
}

func (b *bucket) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	var opts minio.GetObjectOptions
	if length > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	} else if offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}

	explain := func(err error) error { return b.explain(ctx, name, err, ErrCredentials) }
	body, info, _, err := b.core.GetObject(ctx, b.Bucket, b.key(name), opts)
	if err != nil {
		return nil, 0, explain(err)
	}
	return download{body, body, explain}, info.Size, nil
}

func (b *bucket) Remove(ctx context.Context, name string) error {
	ctx, cancel := withSmallTimeout(ctx, b)
	defer cancel()

	err := b.core.RemoveObject(ctx, b.Bucket, b.key(name), minio.RemoveObjectOptions{})
	return unlessMissing(b.explain(ctx, name, err, ErrReadOnly))
}

func (b *bucket) List(ctx context.Context, dir string) (objects []Object, err error) {
	err = b.list(ctx, dir, true, func(name string, size int64) {
		if !strings.HasSuffix(name, "/") {
			objects = append(objects, Object{path.Join(dir, name), size})
		}
	})
	return objects, err
}

func (b *bucket) Dirs(ctx context.Context, dir string) (names []string, err error) {
	err = b.list(ctx, dir, false, func(name string, _ int64) {
		if name, ok := strings.CutSuffix(name, "/"); ok {
			names = append(names, name)
		}
	})
	return names, err
}

// list calls visit with names that are relative to dir.
func (b *bucket) list(ctx context.Context, dir string, recursive bool, visit func(name string, size int64)) error {
	opts := minio.ListObjectsOptions{Prefix: strings.TrimPrefix(b.key(dir)+"/", "/"), Recursive: recursive}
	for info := range b.core.ListObjectsIter(ctx, b.Bucket, opts) {
		// A server that finds the bucket in the host name takes the request for that of an object.
		if minio.ToErrorResponse(info.Err).Code == minio.NoSuchKey {
			return fmt.Errorf("%w%s", b.explain(ctx, dir, info.Err, ErrCredentials), b.pathStyleHint())
		}
		if info.Err != nil {
			return b.explain(ctx, dir, info.Err, ErrCredentials)
		}
		if name, ok := strings.CutPrefix(info.Key, opts.Prefix); ok && name != "" {
			visit(name, info.Size)
		}
	}
	return context.Cause(ctx) // a canceled listing ends without an error
}

// regionRetrier repeats the lookup of a bucket's region, which the client leaves out of its own retries.
type regionRetrier struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t regionRetrier) RoundTrip(r *http.Request) (*http.Response, error) {
	for attempt := 1; ; attempt++ {
		res, err := t.RoundTripper.RoundTrip(r)
		temporary := err != nil || res.StatusCode == http.StatusTooManyRequests ||
			res.StatusCode >= http.StatusInternalServerError && res.StatusCode != http.StatusNotImplemented
		if !temporary || attempt == attempts || !r.URL.Query().Has("location") {
			return res, err
		}

		if err == nil {
			_ = res.Body.Close() // only read
		}
		if err := pause.For(r.Context(), time.Duration(attempt)*regionRetry); err != nil {
			return nil, err
		}
	}
}

func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn}, nil
}

// watchedConn applies stallTimeout. A write also extends the deadline of the read that awaits the response.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	extended := c.SetDeadline(time.Now().Add(stallTimeout))
	n, err := c.Conn.Read(p)
	return n, errs.First(err, extended)
}

func (c watchedConn) Write(p []byte) (int, error) {
	extended := c.SetDeadline(time.Now().Add(stallTimeout))
	n, err := c.Conn.Write(p)
	return n, errs.First(err, extended)
}
