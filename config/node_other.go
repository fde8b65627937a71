//go:build !linux

package config

// registryConfig has the fields of containerd.Registry, whose package builds only on Linux.
type registryConfig struct {
	Mirrors []string // tried in order before the registry; each is a host, or a URL with a scheme or a path
	// OverridePath uses the path of each mirror URL as its API root. Otherwise /v2 is appended if it is missing.
	OverridePath bool
	PlainHTTP    bool
	Username     string
	Password     string
	CAFile       string // CA certificates to trust in addition to the system's
	SkipVerify   bool   // do not verify the registry's certificate
}
