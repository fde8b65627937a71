package taskconfig

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// DockerHub is the canonical name of the default registry.
const DockerHub = "docker.io"

// CanonicalRegistry returns the registry name that image references use for address. For example, it returns
// "docker.io" for "index.docker.io/v1/".
func CanonicalRegistry(address string) string {
	host := address
	if _, rest, ok := strings.Cut(host, "://"); ok {
		host = rest
	}
	host, _, _ = strings.Cut(strings.ToLower(host), "/")
	switch host {
	case "index.docker.io", "registry-1.docker.io", "hub.docker.com", "registry.hub.docker.com", "www.docker.io",
		"dockerhub.io":
		return DockerHub
	}
	return host
}

// SameRegistry reports whether two addresses name the same registry.
func SameRegistry(a, b string) bool { return CanonicalRegistry(a) == CanonicalRegistry(b) }

// ImageUser identifies on whose behalf a task uses its image. The zero value may use every cached image.
type ImageUser struct {
	// Tenant identifies the namespace; a namespace that is deleted and created again is another tenant.
	Tenant string
	// Inherited is set if the namespace used the image before nodes recorded who had pulled what.
	Inherited bool

	// Namespace chooses among the imported images that have one name.
	Namespace string
	// ChecksImports is set if the cluster must confirm that the namespace may use an imported image. It has done so
	// for the digest Approved.
	ChecksImports bool
	Approved      string
}

// ParseMirror parses the address of a mirror. The scheme is "" if the address has none.
func ParseMirror(address string) (*url.URL, error) {
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return nil, err
	case u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" ||
		!slices.Contains([]string{"", "http", "https"}, u.Scheme):
		return nil, fmt.Errorf("must be a host such as mirror.example.com:5000, or a URL")
	}
	return u, nil
}
