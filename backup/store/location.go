package store

import (
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Location is a directory, or a prefix in a bucket.
type Location struct {
	Dir string // an absolute path; "" for a bucket

	Endpoint string // such as "https://s3.example.com"
	Bucket   string
	Prefix   string // without a slash at either end; may be empty
}

// Parse reads a location in restic's notation. Its errors match ErrLocation and omit the text, which may have a secret.
func Parse(text string) (Location, error) {
	address, isBucket := strings.CutPrefix(text, "s3:")
	switch {
	case strings.ContainsFunc(text, unicode.IsControl):
		return Location{}, malformed("it contains a control character")
	case isBucket:
		return parseBucket(address)
	case !path.IsAbs(text) || path.Clean(text) == "/":
		return Location{}, malformed("it is neither a bucket nor a directory below /")
	}
	return Location{Dir: path.Clean(text)}, nil
}

func parseBucket(address string) (Location, error) {
	if strings.HasPrefix(address, "/") {
		return Location{}, malformed("s3: must be followed by the URL of the server")
	}
	if strings.ContainsAny(address, "@?#%") {
		return Location{}, malformed("it must not contain credentials, a query or escapes")
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}

	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return Location{}, malformed("the URL is invalid")
	}
	if u.Scheme != "https" && u.Scheme != "http" {
		return Location{}, malformed("the URL must start with https:// or http://")
	}

	toPathStyle(u)
	l := Location{Endpoint: u.Scheme + "://" + strings.ToLower(u.Host)}
	l.Bucket, l.Prefix, _ = strings.Cut(strings.Trim(u.Path, "/"), "/")
	if s3utils.CheckValidBucketName(l.Bucket) != nil {
		return Location{}, malformed("the path must start with a valid bucket name")
	}
	if !fs.ValidPath(strings.Trim(u.Path, "/")) {
		return Location{}, malformed(`the prefix has an empty element, "." or ".."`)
	}
	return l, nil
}

func malformed(why string) error {
	return fmt.Errorf("%w: %s; use s3:https://HOST/BUCKET[/PREFIX] or an absolute path", ErrLocation, why)
}

// String returns the canonical form of the location.
func (l Location) String() string {
	if l.Dir != "" {
		return l.Dir
	}
	return "s3:" + l.Endpoint + "/" + path.Join(l.Bucket, l.Prefix)
}
