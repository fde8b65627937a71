package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// JoinAddr returns the address of another agent as host:port, adding the default port if there is none. It accepts host
// names and IP addresses, including IPv6 with or without brackets, and rejects addresses that can never be reached.
func JoinAddr(addr string, port int) (string, error) {
	if ip, err := netip.ParseAddr(addr); err == nil && !endsWithAgentPort(addr, ip, port) {
		return checkHostPort(addr, strconv.Itoa(port))
	}
	if inner, ok := strings.CutPrefix(addr, "["); ok && strings.HasSuffix(addr, "]") {
		return checkHostPort(strings.TrimSuffix(inner, "]"), strconv.Itoa(port))
	}
	switch {
	case strings.Contains(addr, "{{"):
		return "", errors.New("templates are not supported; specify addresses")
	case strings.Contains(addr, "="): // "provider=aws …"
		return "", errors.New("cloud auto-join is not supported; specify addresses")
	case strings.ContainsAny(addr, separators) && strings.Trim(addr, separators) != "":
		return "", separatorError(addr)
	case strings.Contains(addr, "://"):
		return "", urlError(addr)
	case strings.Count(addr, ":") > 1 && addr[0] != '[':
		i := strings.LastIndexByte(addr, ':')
		return "", fmt.Errorf("needs brackets around the IPv6 address: write %q", "["+addr[:i]+"]"+addr[i:])
	}
	if host, explicitPort, err := net.SplitHostPort(addr); err == nil {
		return checkHostPort(host, explicitPort)
	}
	return checkHostPort(addr, strconv.Itoa(port))
}

// separatorError returns the error for an address that contains commas, semicolons or whitespace.
func separatorError(addr string) error {
	parts := strings.FieldsFunc(addr, func(r rune) bool { return strings.ContainsRune(separators, r) })
	if len(parts) == 1 {
		return fmt.Errorf("contains extra characters: write %q", parts[0])
	}
	return fmt.Errorf(`is more than one address: write ["%s"]`, strings.Join(parts, `", "`))
}

// urlError returns the error for a URL given as an address. The suggestion omits the port, which is probably the HTTP
// API's.
func urlError(addr string) error {
	u, err := url.Parse(addr)
	if err != nil || u.Hostname() == "" {
		return errors.New("is a URL: " + addrHint)
	}
	return fmt.Errorf("is a URL: write %q", u.Hostname())
}

// endsWithAgentPort reports whether the last group of an unbracketed IPv6 address looks like one of an agent's ports.
func endsWithAgentPort(addr string, ip netip.Addr, port int) bool {
	n, err := strconv.Atoi(addr[strings.LastIndexByte(addr, ':')+1:])
	return ip.Is6() && err == nil && (n == port || n >= 4646 && n <= 4648)
}

func checkHostPort(host, port string) (string, error) {
	ip, err := netip.ParseAddr(host)
	invalid := func(r rune) bool { return r < 0x80 && !strings.ContainsRune(hostNameChars, r) }
	switch n, portErr := strconv.Atoi(port); {
	case portErr != nil || n < 1 || n > 65535:
		return "", fmt.Errorf("has no port between 1 and 65535: %s", addrHint)
	case err == nil && ip.IsUnspecified():
		return "", errors.New("is a wildcard address; specify the other agent's address")
	case err == nil:
	case host == "" || strings.ContainsFunc(host, invalid) || strings.Trim(host, "0123456789.") == "":
		return "", errors.New(addrHint)
	}
	return net.JoinHostPort(host, port), nil
}

const (
	addrHint   = "expected an address such as 10.0.0.1, 10.0.0.1:4648 or [fd00::1]:4648"
	separators = ",; \t\r\n"
)

const hostNameChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
