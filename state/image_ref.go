package state

import (
	"errors"
	"fmt"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// ImageRef is a parsed image reference. It has a fully qualified Name, a Digest, or both.
type ImageRef struct {
	Name   string // such as "docker.io/library/app:1"; "" for a bare digest
	Digest string // "" when the reference has none
}

// ParseImage parses an image reference from a job file: "app", "app:1", "registry:5000/team/app:1@sha256:…" or
// "sha256:…". Names are normalized with Docker's defaults: the registry docker.io, the path prefix library and the tag
// latest.
func ParseImage(ref string) (ImageRef, error) {
	if ValidDigest(ref) {
		return ImageRef{Digest: ref}, nil
	}
	name, digest, pinned := strings.Cut(ref, "@")
	if pinned && !ValidDigest(digest) {
		return ImageRef{}, fmt.Errorf("image %q: invalid digest %q: expected sha256: followed by 64 hexadecimal digits",
			truncateImageName(ref), truncateImageName(digest))
	}
	full, err := fullImageName(name)
	if err != nil {
		return ImageRef{}, fmt.Errorf("image %q: %w", truncateImageName(ref), err)
	}
	return ImageRef{Name: full, Digest: digest}, nil
}

func truncateImageName(s string) string { return truncate(s, maxImageNameBytes) }

// ValidDigest reports whether s is "sha256:" followed by 64 lower-case hexadecimal digits. A valid digest is safe to
// use in a path.
func ValidDigest(s string) bool {
	digits, ok := strings.CutPrefix(s, "sha256:")
	if !ok || len(digits) != 64 {
		return false
	}
	return strings.Trim(digits, "0123456789abcdef") == ""
}

// fullImageName validates a name and returns its fully qualified form.
func fullImageName(name string) (string, error) {
	if len(name) > maxImageNameBytes {
		return "", fmt.Errorf("name is %d bytes long, the limit is %d", len(name), maxImageNameBytes)
	}
	host, path := splitHost(name)
	tag := "latest"
	if i := strings.LastIndexByte(path, ':'); i >= 0 {
		path, tag = path[:i], path[i+1:]
	}
	if host == "docker.io" && !strings.Contains(path, "/") {
		path = "library/" + path
	}
	for part := range strings.SplitSeq(path, "/") {
		if !validImageComponent(part) {
			return "", errors.New("invalid name: expected lower-case letters, digits, '.', '_' and '-' in components " +
				"separated by '/', and an optional tag, such as registry/team/app:1")
		}
	}
	if !validImageTag(tag) {
		return "", fmt.Errorf("invalid tag %q: expected at most %d letters, digits, '.', '_' and '-'",
			truncate(tag, maxTagBytes), maxTagBytes)
	}
	if !validImageHost(host) {
		return "", fmt.Errorf("invalid registry address %q", host)
	}
	full := host + "/" + path + ":" + tag
	if len(full) > maxImageNameBytes {
		return "", fmt.Errorf("name is %d bytes long including registry and tag, the limit is %d", len(full),
			maxImageNameBytes)
	}
	return full, nil
}

// validImageTag reports whether tag consists of letters, digits, '.', '_' and '-', and starts with neither '.' nor '-'.
func validImageTag(tag string) bool {
	if tag == "" || len(tag) > maxTagBytes || tag[0] == '.' || tag[0] == '-' {
		return false
	}
	return !strings.ContainsFunc(tag, func(c rune) bool { return c > 0x7f || !nameByte(byte(c)) })
}

// splitHost splits a name into registry and path. The first component is the registry if it looks like a host name.
func splitHost(name string) (host, path string) {
	first, rest, ok := strings.Cut(name, "/")
	if !ok || !strings.ContainsAny(first, ".:") && first != "localhost" && stabletext.ToLower(first) == first {
		return "docker.io", name
	}
	if first == "index.docker.io" {
		first = "docker.io"
	}
	return first, rest
}

// validImageHost reports whether host is a host name or IP address with an optional port.
func validImageHost(host string) bool {
	name, port := host, ""
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		name, port = host[:i], host[i+1:]
		if port == "" || strings.Trim(port, "0123456789") != "" {
			return false
		}
	}
	if v6, ok := strings.CutPrefix(name, "["); ok {
		v6, ok = strings.CutSuffix(v6, "]")
		return ok && v6 != "" && strings.Trim(v6, "0123456789abcdefABCDEF:") == ""
	}
	invalid := func(c rune) bool { return c > 0x7f || c == '.' || c == '_' || !nameByte(byte(c)) }
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || strings.HasPrefix(label, "-") || strings.HasSuffix(label, "-") ||
			strings.ContainsFunc(label, invalid) {
			return false
		}
	}
	return true
}

// validImageComponent reports whether part consists of letters and digits, separated by '.', '_', '__' or any number of
// '-'.
func validImageComponent(part string) bool {
	alnum := func(c byte) bool { return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' }
	if part == "" || !alnum(part[0]) || !alnum(part[len(part)-1]) {
		return false
	}
	for i := 0; i < len(part); {
		j := i
		for j < len(part) && !alnum(part[j]) {
			j++
		}
		switch sep := part[i:j]; {
		case sep == "", sep == ".", sep == "_", sep == "__", strings.Trim(sep, "-") == "":
		default:
			return false
		}
		i = j + 1
	}
	return true
}

// FamiliarImage returns the short form of a name, without the registry and path prefix that ParseImage adds.
func FamiliarImage(name string) string {
	if rest, ok := strings.CutPrefix(name, "docker.io/library/"); ok {
		return rest
	}
	return strings.TrimPrefix(name, "docker.io/")
}

// ShortDigest abbreviates a digest for display.
func ShortDigest(digest string) string {
	const shown = len("sha256:") + 12
	return digest[:min(len(digest), shown)]
}
