package store

import (
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strings"
	"sync"
)

// virtualHost matches the host names of large providers that start with a bucket's name. Any other name could also be
// that of a server.
var virtualHost = sync.OnceValue(func() *regexp.Regexp {
	endpoints := []string{
		`s3(?:-fips)?(?:\.dualstack)?(?:[.-][a-z]{2}(?:-[a-z]+)+-\d+)?\.amazonaws\.com(?:\.cn)?`,
		`s3\.[a-z0-9-]+\.(?:backblazeb2\.com|wasabisys\.com|scw\.cloud)`,
		`[a-z]{3}\d\.(?:digitaloceanspaces|your-objectstorage)\.com`,
		`[0-9a-f]{32}(?:\.eu|\.fedramp)?\.r2\.cloudflarestorage\.com`,
		`storage\.googleapis\.com`,
	}
	return regexp.MustCompile(`^(.+)\.(` + strings.Join(endpoints, "|") + `)$`)
})

// toPathStyle moves the bucket of a known provider's virtual-hosted-style URL into the path.
func toPathStyle(u *url.URL) {
	if m := virtualHost().FindStringSubmatch(strings.ToLower(u.Host)); m != nil {
		u.Host, u.Path = m[2], "/"+m[1]+u.Path
	}
}

// pathStyleHint returns the end of an error message, with the location that was meant if the host name starts with the
// bucket's name. It returns "" if that is unlikely.
func (l Location) pathStyleHint() string {
	u, err := url.Parse(l.Endpoint)
	if err != nil {
		return ""
	}
	_, notIP := netip.ParseAddr(u.Hostname())
	bucket, server, _ := strings.Cut(u.Host, ".")
	hasSubdomain := strings.Contains(server, ".") || strings.HasPrefix(server, "localhost")
	if notIP == nil || !hasSubdomain || bucket == "s3" {
		return ""
	}

	meant := Location{Endpoint: u.Scheme + "://" + server, Bucket: bucket, Prefix: path.Join(l.Bucket, l.Prefix)}
	return "; if " + bucket + " is the bucket, use " + meant.String()
}
