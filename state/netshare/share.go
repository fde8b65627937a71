package netshare

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// Types of shares. They equal the corresponding volume types.
const (
	NFS = "nfs"
	SMB = "smb"
)

const (
	maxSourceBytes     = 1024
	maxCredentialBytes = 256
)

var hostName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9_]([a-zA-Z0-9_.-]{0,251}[a-zA-Z0-9.])?$`)
})

// Share is a validated directory on a file server.
type Share struct {
	Type    string
	Server  string   // host name or IP address
	Path    string   // absolute; for SMB, the first element is the name of the share
	Options []string // as the kernel takes them, without credentials
	Login   Login    `json:"-"`
}

// Login holds the credentials for an SMB server.
type Login struct {
	Username string `json:",omitempty"`
	Password string `json:",omitempty"`
	Domain   string `json:",omitempty"`
}

// String omits the password.
func (l Login) String() string { return l.Username }

// Validate checks that the credentials can be passed to the kernel.
func (l Login) Validate() error {
	for _, item := range []struct{ name, value, forbidden string }{
		{"username", l.Username, ","}, {"domain", l.Domain, ","}, {"password", l.Password, ""},
	} {
		switch {
		case len(item.value) > maxCredentialBytes:
			return fmt.Errorf("the %s is longer than %d bytes", item.name, maxCredentialBytes)
		case strings.ContainsFunc(item.value, unicode.IsControl):
			return fmt.Errorf("the %s contains a control character, such as a line break", item.name)
		case strings.ContainsAny(item.value, item.forbidden):
			return fmt.Errorf("the %s contains a comma", item.name)
		}
	}
	return nil
}

// Protocol returns the name of a type of share in messages.
func Protocol(shareType string) string { return strings.ToUpper(shareType) }

// Source returns the share in the form that Parse accepts.
func (s Share) Source() string {
	host := s.Server
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if s.Type == NFS {
		return host + ":" + s.Path
	}
	return "//" + host + s.Path
}

// String returns the source.
func (s Share) String() string { return s.Source() }

// Option returns the last value of an option that has one of the names, and whether there is such an option.
func (s Share) Option(names ...string) (value string, set bool) {
	for _, option := range s.Options {
		for _, name := range names {
			if key, v, _ := strings.Cut(option, "="); key == name {
				value, set = v, true
			}
		}
	}
	return value, set
}

// Parse validates the share of a volume. The source is HOST:/PATH for NFS and //HOST/SHARE[/PATH] for SMB. Each element
// of options may be a comma-separated list. The options cannot include a password.
func Parse(shareType, source string, options []string) (Share, error) {
	s := Share{Type: shareType}
	if shareType != NFS && shareType != SMB {
		return s, fmt.Errorf("type must be %s or %s, got %.50q", NFS, SMB, shareType)
	}
	if err := s.setSource(source, ""); err != nil {
		return s, fmt.Errorf("source: %w", err)
	}
	addr, err := s.setOptions(strings.Join(options, ","))
	switch {
	case s.Login.Password != "":
		return Share{}, errors.New("options: a password would be visible to everyone who can list volumes; store " +
			"the items username and password in a variable, and pass its path as the credentials")
	case err != nil:
		return s, fmt.Errorf("options: %w", err)
	case addr != "":
		return s, errors.New("options: addr is not supported; put the address in the source")
	}
	return s, nil
}

// ParseDocker validates the options type, device and o of Docker's local volume driver.
func ParseDocker(fsType, device, o string) (Share, error) {
	var s Share
	switch fsType {
	case "nfs", "nfs4":
		s.Type = NFS
	case "cifs":
		s.Type = SMB
	default:
		return s, fmt.Errorf("type %.50q is not supported; use nfs, nfs4 or cifs", fsType)
	}
	addr, err := s.setOptions(o)
	if err != nil {
		return Share{}, fmt.Errorf("o: %w", err)
	}
	if err := s.setSource(device, addr); err != nil {
		return Share{}, fmt.Errorf("device: %w", err)
	}
	if _, set := s.Option("vers", "nfsvers"); fsType == "nfs4" && !set {
		s.Options = append(s.Options, "vers=4")
	}
	return s, nil
}

// setSource sets the server and the path. addr, if it is not empty, takes precedence over the source's host.
func (s *Share) setSource(source, addr string) error {
	form := "HOST:/PATH, such as 10.0.0.5:/media"
	host, path, ok := strings.Cut(source, ":/")
	if s.Type == SMB {
		form = "//HOST/SHARE, such as //nas/media"
		rest, isUNC := strings.CutPrefix(strings.TrimPrefix(strings.ReplaceAll(source, `\`, "/"), "smb:"), "//")
		host, path, _ = strings.Cut(rest, "/")
		path = strings.Trim(path, "/")
		ok = isUNC && path != ""
	}
	host = strings.TrimSuffix(strings.TrimPrefix(cmp.Or(addr, host), "["), "]")
	_, notIP := netip.ParseAddr(host)
	switch {
	case len(source) > maxSourceBytes:
		return fmt.Errorf("must be at most %d bytes", maxSourceBytes)
	case strings.Contains(source, "@") && (!ok || notIP != nil && !hostName().MatchString(host)):
		return fmt.Errorf("must be %s, without credentials", form)
	case !ok || host == "" || strings.ContainsFunc(source, unicode.IsControl) || strings.HasPrefix(source, "nfs://"):
		return fmt.Errorf("must be %s, got %q", form, source)
	case notIP != nil && !hostName().MatchString(host) || strings.Contains(host, "%"):
		return fmt.Errorf("%.100q is not a host name or an IP address; for another port, use the option port", host)
	}
	s.Server, s.Path = host, "/"+path
	return nil
}
