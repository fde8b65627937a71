package gitfetch

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxLength limits a URL, a branch and a path.
const maxLength = 1024

// URL is the address of a repository.
type URL struct {
	Scheme string // https, ssh, http or git
	User   string // only for ssh
	Host   string // with the port, if the URL has one
	Path   string // without the leading slash and .git, as in acme/infra
}

var (
	scpLike     = regexp.MustCompile(`^([^/@:]+@)?(\[[^/]+\]|[^/:]+):([^:].*)$`)
	validUser   = regexp.MustCompile(`^(\w[\w.+-]*)?$`)
	validHost   = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9a-fA-F:.]+\])(:\d{1,5})?$`)
	validPath   = regexp.MustCompile(`^[\pL\pN_~.][\pL\pN_~./+@=, -]*$`)
	validCommit = regexp.MustCompile(`^([0-9a-f]{40}|[0-9a-f]{64})$`)
	// badBranch matches what git check-ref-format refuses.
	badBranch = regexp.MustCompile(`[ ~^:?*\[\\]|\.\.|@\{|//|^[-/]|(^|/)\.|\.lock(/|$)|[/.]$`)
)

// ParseURL parses the URL of a remote repository. It accepts git:// and http:// only if insecure is set. Its errors do
// not quote the URL, which may contain a password.
func ParseURL(raw string, insecure bool) (URL, error) {
	invalid := errors.New("invalid repository URL; use https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
	raw = withScheme(raw)
	parsed, err := url.Parse(raw)
	if err != nil || len(raw) > maxLength || strings.ContainsAny(raw, "?# ") {
		return URL{}, invalid
	}

	_, hasPassword := parsed.User.Password()
	u := URL{Scheme: parsed.Scheme, User: parsed.User.Username(), Host: parsed.Host,
		Path: strings.TrimSuffix(strings.Trim(parsed.Path, "/"), ".git")}
	unencrypted := u.Scheme == "http" || u.Scheme == "git"
	supported := unencrypted || u.Scheme == "https" || u.Scheme == "ssh"

	switch {
	case !supported || !strings.HasPrefix(raw, u.Scheme+"://"):
		return URL{}, invalid
	case hasPassword || (parsed.User != nil && u.Scheme != "ssh"):
		return URL{}, errors.New("the repository URL contains credentials; remove them and use --password-stdin")
	case !u.isWellFormed():
		return URL{}, invalid
	case unencrypted && !insecure:
		return URL{}, fmt.Errorf("%s:// is not encrypted, so others on the network could change what is deployed; "+
			"use HTTPS or SSH, or add --insecure", u.Scheme)
	}
	return u, nil
}

// withScheme turns USER@HOST:PATH into an ssh:// URL.
func withScheme(raw string) string {
	m := scpLike.FindStringSubmatch(raw)
	if m == nil || strings.Contains(raw, "://") || m[2] == "file" {
		return raw
	}
	return "ssh://" + m[1] + m[2] + "/" + strings.TrimPrefix(m[3], "/")
}

// isWellFormed reports whether git and ssh take each part literally, and none for a flag.
func (u URL) isWellFormed() bool {
	host := url.URL{Host: u.Host}
	_, err := strconv.ParseUint(cmp.Or(host.Port(), "0"), 10, 16)
	return err == nil && validUser.MatchString(u.User) && validHost.MatchString(u.Host) && validPath.MatchString(u.Path)
}

// CheckBranch returns an error if name cannot be the name of a branch.
func CheckBranch(name string) error {
	if name == "" || !isPlainText(name) || badBranch.MatchString(name) {
		return fmt.Errorf("invalid branch name %.100q", name)
	}
	return nil
}

// CleanPath returns the canonical form of a directory of a repository. The root is ".".
func CleanPath(dir string) (string, error) {
	clean := path.Clean(strings.TrimLeft(dir, "/"))
	if !isPlainText(dir) || !filepath.IsLocal(clean) {
		return "", fmt.Errorf("invalid path %.100q; name a directory of the repository, such as apps/shop", dir)
	}
	return clean, nil
}

func isPlainText(s string) bool {
	return len(s) <= maxLength && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}
