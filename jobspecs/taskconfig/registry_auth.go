package taskconfig

import (
	"errors"
	"strings"

	"github.com/distribution/reference"

	"github.com/drover-io/drover/state"
)

// A registry's definite answers, as opposed to failures to reach it.
var (
	ErrUnknownImage = errors.New("the image does not exist in the registry")
	ErrRefused      = errors.New("the registry denied access")
)

// Why a registry does not serve an image that may exist.
var (
	ErrRateLimited = errors.New("the registry limits requests")
	ErrBlocked     = errors.New("the registry blocks the image")
	ErrUntrusted   = errors.New("the registry's certificate is not trusted")
)

// ImageName returns an image without the prefixes that Nomad's drivers accept.
func ImageName(image string) string {
	return strings.TrimPrefix(strings.TrimPrefix(image, "https://"), "docker://")
}

// HasRegistry reports whether a registry could serve an image. Only an import can supply a bare digest, or a name below
// state.ImageDomain.
func HasRegistry(ref state.ImageRef) bool {
	return ref.Name != "" && !strings.HasPrefix(ref.Name, state.ImageDomain+"/")
}

// RegistryOf returns the canonical registry of an image, or "" for a file or an invalid name.
func RegistryOf(image string) string {
	named, err := reference.ParseDockerRef(ImageName(image))
	if err != nil {
		return ""
	}
	return CanonicalRegistry(reference.Domain(named))
}

// AuthOf returns the auth block of a task's config.
func AuthOf(config map[string]any) Credentials {
	var o Options
	if block := config["auth"]; block != nil {
		_ = o.readAuth(block) // Decode reports an invalid block
	}
	return o.Auth
}

// Block returns the credentials as an auth block, or nil if they are empty.
func (c Credentials) Block() map[string]any {
	if c.Empty() {
		return nil
	}
	return map[string]any{"username": c.Username, "password": c.Password}
}

// MayUseLogin reports whether a task with this config may pull with its namespace's login for a registry. An auth block
// with expressions does not rule that out, because those of an optional secret can be empty.
func MayUseLogin(config map[string]any, host string) bool {
	auth := AuthOf(config)
	mayBeEmpty := func(value string) bool { return value == "" || strings.HasPrefix(value, "${") }
	if !mayBeEmpty(auth.Username) || !mayBeEmpty(auth.Password) {
		return false
	}

	image, _ := config["image"].(string)
	fixed, _, interpolated := strings.Cut(ImageName(image), "${")
	if !interpolated {
		return RegistryOf(image) == host
	}
	first, _, hostIsFixed := strings.Cut(fixed, "/")
	return !hostIsFixed || RegistryOf(first+"/image") == host
}
