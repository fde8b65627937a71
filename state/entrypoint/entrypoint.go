package entrypoint

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// The names and ports of the built-in entry points.
const (
	HTTP      = "http"
	HTTPS     = "https"
	HTTPPort  = 80
	HTTPSPort = 443
)

// Private stands for all private and loopback networks in a list of networks.
const Private = "private"

const maxNetworks = 256

// EntryPoint is a named set of ports on every node. Port 80 never uses TLS, and port 443 always does.
type EntryPoint struct {
	Name      string
	Ports     []int
	Addresses []string `json:",omitempty"` // node addresses or networks at which it is served; empty means all
	Allow     []string `json:",omitempty"` // client addresses or networks; empty means all
	TLS       bool     `json:",omitempty"` // HTTP routes on other ports require TLS; otherwise each router decides
	Redirect  string   `json:",omitempty"` // the entry point to which requests without TLS are redirected
	Default   bool     `json:",omitempty"` // serves the routers that name no entry point
	BuiltIn   bool     `json:",omitempty"` // not configured by an operator; ignored in a request
}

// Class returns HTTP or HTTPS if name is a customary name for port 80 or 443, and otherwise "".
func Class(name string) string {
	switch strings.ReplaceAll(strings.ReplaceAll(stabletext.ToLower(name), "-", ""), "_", "") {
	case "web", "http", "insecure", "webinsecure", "80":
		return HTTP
	case "websecure", "https", "secure", "webs", "webtls", "ssl", "tls", "443":
		return HTTPS
	}
	return ""
}

func builtIn(class string) *EntryPoint {
	if class == HTTPS {
		return &EntryPoint{Name: HTTPS, Ports: []int{HTTPSPort}, TLS: true, BuiltIn: true}
	}
	return &EntryPoint{Name: HTTP, Ports: []int{HTTPPort}, BuiltIn: true}
}

// IsWebPort reports whether port is 80 or 443.
func IsWebPort(port int) bool { return port == HTTPPort || port == HTTPSPort }

// Serves reports whether the entry point accepts HTTP requests with or without TLS on one of its ports.
func (e *EntryPoint) Serves(port int, secure bool) bool {
	if IsWebPort(port) {
		return secure == (port == HTTPSPort)
	}
	return secure || !e.TLS
}

// TLSPort returns the port to which clients are redirected for HTTPS, or 0 if no port accepts TLS.
func (e *EntryPoint) TLSPort() int {
	if slices.Contains(e.Ports, HTTPSPort) {
		return HTTPSPort
	}
	for _, port := range e.Ports {
		if port != HTTPPort {
			return port
		}
	}
	return 0
}

var namePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z0-9][a-z0-9_.-]{0,62}$`)
})

// CheckName returns an error if name is not a valid lower-case name for an entry point or a tag prefix.
func CheckName(name string) error {
	if !namePattern().MatchString(name) {
		return errors.New("the name must start with a letter or digit, and have at most 63 letters, digits, dots, " +
			"dashes and underscores")
	}
	return nil
}

// normalized returns a validated copy of the entry point in the form in which it is stored.
func (e EntryPoint) normalized() (EntryPoint, error) {
	const dnsPort = 53
	e.Name, e.Redirect, e.BuiltIn = stabletext.ToLower(e.Name), stabletext.ToLower(e.Redirect), false
	if err := CheckName(e.Name); err != nil {
		return e, err
	}
	class := Class(e.Name)
	e.TLS = e.TLS || class == HTTPS
	if len(e.Ports) == 0 && class != "" {
		e.Ports = builtIn(class).Ports
	}
	e.Ports = slices.Compact(slices.Sorted(slices.Values(e.Ports)))
	switch {
	case len(e.Ports) == 0:
		return e, errors.New("at least one port is required")
	case e.Ports[0] < 1 || e.Ports[len(e.Ports)-1] > 1<<16-1:
		return e, errors.New("ports must be between 1 and 65535")
	case slices.Contains(e.Ports, dnsPort):
		return e, errors.New("port 53 is reserved for the agents' DNS server")
	case e.TLS && e.TLSPort() == 0:
		return e, errors.New("port 80 never uses TLS; add another port")
	}
	_, addrErr := parseNetworks(e.Addresses)
	_, allowErr := parseNetworks(e.Allow)
	return e, cmp.Or(addrErr, allowErr)
}

// parseNetworks parses a list of addresses, networks and Private.
func parseNetworks(list []string) (all []netip.Prefix, err error) {
	if len(list) > maxNetworks {
		return nil, fmt.Errorf("a list has %d networks, the limit is %d", len(list), maxNetworks)
	}
	for _, text := range list {
		if text == Private {
			for n := range strings.FieldsSeq("10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 127.0.0.0/8 " +
				"fc00::/7 ::1/128") {
				all = append(all, netip.MustParsePrefix(n))
			}
			continue
		}
		n, err := netip.ParsePrefix(text)
		if ip, ipErr := netip.ParseAddr(text); ipErr == nil && ip.Zone() == "" {
			if ip.IsUnspecified() {
				return nil, fmt.Errorf("%s matches no address; omit the list to match all", ip)
			}
			n, err = netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()), nil
		}
		if err != nil {
			return nil, fmt.Errorf("%.64q is not an IP address, a network such as 10.0.0.0/8, or %q", text, Private)
		}
		all = append(all, n)
	}
	return all, nil
}

// PortName returns the name that stands for whichever entry point has the port. Fabio's tags name ports.
func PortName(port int) string { return "port-" + strconv.Itoa(port) }

// portIn returns the port with which a name such as port-5432 or tcp8080 ends, or 0.
func portIn(name string) int {
	port, err := strconv.ParseUint(name[len(strings.TrimRight(name, "0123456789")):], 10, 16)
	if err != nil || port < HTTPPort && !strings.HasPrefix(name, "port-") { // a sequence number, as in web2
		return 0
	}
	return int(port)
}

// Command returns the command that adds an entry point. Tags do not say who may use it, so the command admits only
// private networks unless the name says that it is public. port is 0 to serve HTTP on the ports 80 and 443.
func Command(name string, port int) string {
	command := "drover ingress entrypoint set " + name
	if port == 0 {
		command += " --port 80,443"
	} else {
		command += " --port " + strconv.Itoa(port)
	}
	for _, public := range []string{"public", "pub", "external", "ext", "wan", "internet"} {
		if slices.Contains(words(name), public) {
			return command
		}
	}
	return command + " --allow " + Private
}

// LikelyPort returns the port that the name of an entry point suggests, or 0.
func LikelyPort(name string) int {
	known := map[string]int{"postgres": 5432, "postgresql": 5432, "mysql": 3306, "mariadb": 3306, "redis": 6379,
		"mongo": 27017, "mongodb": 27017, "mqtt": 1883, "mqtts": 8883, "amqp": 5672, "nats": 4222, "smtp": 25,
		"smtps": 465, "submission": 587, "imap": 143, "imaps": 993, "ldap": 389, "ldaps": 636, "minecraft": 25565,
		"ssh": 2222, "websecure": HTTPSPort, "https": HTTPSPort}
	// Any other word may distinguish two ports of one program, as in minecraft and minecraft-rcon.
	neutral := []string{"db", "git", "tcp", "udp", "public", "external", "private", "internal"}
	rest := slices.DeleteFunc(words(name), func(word string) bool { return slices.Contains(neutral, word) })
	return cmp.Or(portIn(name), known[strings.Join(rest, "")])
}

func words(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r < 'a' })
}
