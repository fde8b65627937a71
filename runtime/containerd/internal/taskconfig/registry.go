package taskconfig

import "strings"

const DockerHub = "docker.io"

// CanonicalRegistry is the name that images have for a registry, however its address was written: index.docker.io/v1/
// is docker.io.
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

func SameRegistry(a, b string) bool { return CanonicalRegistry(a) == CanonicalRegistry(b) }
