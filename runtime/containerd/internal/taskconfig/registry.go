package taskconfig

import "strings"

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
