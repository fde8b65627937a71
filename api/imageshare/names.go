package imageshare

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/drover-io/drover/state"
)

// Name returns the fully qualified "repository@digest" of a pinned image, or "" for any other reference.
func Name(image string) string {
	ref, err := state.ParseImage(image)
	if err != nil || ref.Name == "" || ref.Digest == "" {
		return ""
	}
	return ref.Name[:strings.LastIndexByte(ref.Name, ':')] + "@" + ref.Digest
}

// ID identifies an image in reports. It is a hash, because an interpolated name may contain a secret.
func ID(name string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(name))) }

// Tenant identifies a namespace. index is state.ImageScope.NamespaceIndex.
func Tenant(namespace string, index uint64) string {
	if index == 0 {
		return namespace
	}
	return fmt.Sprintf("%s/%d", namespace, index)
}

// BlobAlias returns the digest under which a holder serves a blob of a pulled image. The leader gives the copy's key
// only to nodes that may run the image, so knowing a blob's own digest is not enough to read it.
func BlobAlias(key, digest string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(key+" "+digest)))
}
