package site

import (
	"cmp"
	"errors"
	"net/netip"
	"regexp"
)

// Default is the name that users see for the site "".
const Default = "default"

// Name returns the name of a site for display.
func Name(stored string) string { return cmp.Or(stored, Default) }

// Location is where a node is. The zero value describes every node of a cluster without sites.
type Location struct {
	Site          string `json:",omitempty"`
	PublicAddress string `json:",omitempty"` // IPv4 address; "" for an outbound-only node
}

// IsZero reports whether the node has neither a site nor a public address.
func (l Location) IsZero() bool { return l == Location{} }

// Public reports whether other sites can dial the node.
func (l Location) Public() bool { return l.PublicAddress != "" }

// Path is how one node opens a connection to another.
type Path int

// The paths, in order of preference.
const (
	Local    Path = iota // the target's own address
	Public               // the target's public address
	Callback             // the target must open the connection
)

// PathTo returns how a node at l reaches a node at target.
func (l Location) PathTo(target Location) Path {
	switch {
	case l.Site == target.Site:
		return Local
	case target.Public():
		return Public
	}
	return Callback
}

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

// CheckName returns an error if name is neither empty nor the valid name of a site.
func CheckName(name string) error {
	if name != "" && !validName.MatchString(name) {
		return errors.New(`must be up to 32 lower-case letters, digits and inner hyphens, such as "aws-eu"`)
	}
	return nil
}

// CheckPublicAddress returns an error if addr is neither empty nor a valid public address.
func CheckPublicAddress(addr string) error {
	ip, _ := netip.ParseAddr(addr) // the zero address is not an IPv4 address
	if valid := ip.Is4() && ip.IsGlobalUnicast(); addr != "" && !valid {
		return errors.New("must be the IPv4 address at which other sites reach this machine, such as 203.0.113.7")
	}
	return nil
}
