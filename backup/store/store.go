package store

import (
	"context"
	"errors"
	"io"
	"io/fs"
)

// The causes of a failure. The error for a missing object matches fs.ErrNotExist and none of these.
var (
	ErrLocation    = errors.New("wrong backup location")
	ErrCredentials = errors.New("the backup location rejects the credentials")
	ErrUnreachable = errors.New("the backup location is unreachable")
	ErrFull        = errors.New("the backup location is full")
	ErrThrottled   = errors.New("the backup location is throttling requests")
	ErrReadOnly    = errors.New("the backup location is read-only")
	ErrRange       = errors.New("the object is shorter than expected")
)

// Store is a backup location. Names are relative paths with slashes.
type Store interface {
	// Size returns the length of an object in bytes.
	Size(ctx context.Context, name string) (int64, error)
	// Get returns up to length bytes from offset on, and their number. A length of 0 means all.
	Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error)
	// Put creates or replaces an object durably. It changes nothing if r fails before its last byte. sum is the SHA-256
	// of the content, in hexadecimal.
	Put(ctx context.Context, name string, r io.Reader, size int64, sum string) error
	// Remove deletes an object, if it exists.
	Remove(ctx context.Context, name string) error
	// List returns the objects at any depth below dir.
	List(ctx context.Context, dir string) ([]Object, error)
	// Dirs returns the base names of the directories in dir.
	Dirs(ctx context.Context, dir string) ([]string, error)
	// String returns the location.
	String() string
}

// Object is an entry of a listing.
type Object struct {
	Name string // relative to the location
	Size int64
}

// Credentials are the static credentials of a bucket.
type Credentials struct {
	AccessKeyID     string
	SecretAccessKey string
}

// Config describes how to reach a location. A directory needs only Location.
type Config struct {
	Location    string
	Region      string // "" asks the server
	CACert      string // PEM certificates that replace the system's roots
	Credentials Credentials
	TempDir     string // for uploads that cannot be streamed; "" for the system's
}

// Open returns the store of a location. It sends no request, and the store needs no closing.
func Open(cfg Config) (Store, error) {
	l, err := Parse(cfg.Location)
	if err != nil {
		return nil, err
	}
	if l.Dir != "" {
		return directory(l.Dir), nil
	}
	return openBucket(l, cfg)
}

// download is the content of an object. Its errors have a cause.
type download struct {
	r io.Reader
	io.Closer
	explain func(error) error
}

func (d download) Read(p []byte) (int, error) {
	n, err := d.r.Read(p)
	if err != nil && err != io.EOF {
		err = d.explain(err)
	}
	return n, err
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
