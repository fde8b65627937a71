package config

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// BindAddrs returns the IP:port addresses to listen on.
func (c Config) BindAddrs() Addrs {
	addrFor := func(addr string, port int) string {
		if addr == "" {
			addr = c.BindAddr
		}
		return net.JoinHostPort(addr, strconv.Itoa(port))
	}
	return Addrs{HTTP: addrFor(c.Addresses.HTTP, c.Ports.HTTP), RPC: addrFor(c.Addresses.RPC, c.Ports.RPC),
		Serf: addrFor(c.Addresses.Serf, c.Ports.Serf)}
}

// ExplainBind improves the error from opening a listener ("http", "rpc", "serf" or "nomad"). If the address does not
// belong to this machine, usually because the machine's IP address has changed, the returned error names the
// configuration key to fix. Other errors are returned unchanged.
func (c Config) ExplainBind(listener string, err error) error {
	// memberlist does not wrap errors, so also compare the text.
	if !errors.Is(err, syscall.EADDRNOTAVAIL) && !strings.Contains(err.Error(), syscall.EADDRNOTAVAIL.Error()) {
		return err
	}
	key, ip := "bind_addr", c.BindAddr
	if override := map[string]string{"http": c.Addresses.HTTP, "rpc": c.Addresses.RPC,
		"serf": c.Addresses.Serf}[listener]; override != "" {
		key, ip = "addresses."+listener, override
	}
	if host, _, _ := net.SplitHostPort(c.NomadAddr); listener == "nomad" && host != "" {
		key, ip = "nomad_addr", host
	}
	return fmt.Errorf("%s is not an address of this machine; change %s%s", ip, c.describeKey(key), suggestAddrs())
}

// suggestAddrs returns a message suffix that lists this machine's routable addresses, such as ", for example to
// 10.0.0.7".
func suggestAddrs() string {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return ""
	}
	var ips []string
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			ips = append(ips, n.IP.String())
		}
	}
	if len(ips) == 0 {
		return ""
	}
	return ", for example to " + strings.Join(ips, " or ")
}

// BindNomad returns the IP:port of the Nomad-compatible listener, or "" if it is disabled. The IP address defaults to
// that of the HTTP API.
func (c Config) BindNomad() string {
	host, port, err := net.SplitHostPort(c.NomadAddr)
	if err != nil {
		return c.NomadAddr // empty, or a value that Validate rejects
	}
	if api, _, err := net.SplitHostPort(c.BindAddrs().HTTP); err == nil && host == "" {
		host = api
	}
	return net.JoinHostPort(host, port)
}

// AdvertiseAddrs returns the IP:port addresses at which other agents and clients reach this agent. If the agent listens
// on all addresses and none is configured, it advertises the private address of the interface with the default route.
func (c Config) AdvertiseAddrs() (Addrs, error) {
	floating, _ := netip.ParseAddr(c.Ingress.Address) // invalid if there is none
	return c.advertise(func() (netip.Addr, error) { return hostAddress(floating) })
}

func (c Config) advertise(hostAddr func() (netip.Addr, error)) (Addrs, error) {
	bind := c.BindAddrs()
	var errs []error
	resolveListener := func(name, configured, bind string) string {
		addr, err := advertised(configured, bind, hostAddr)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.describeKey("advertise."+name), err))
		}
		return addr
	}
	a := Addrs{HTTP: resolveListener("http", c.Advertise.HTTP, bind.HTTP), RPC: resolveListener("rpc", c.Advertise.RPC,
		bind.RPC),
		Serf: resolveListener("serf", c.Advertise.Serf, bind.Serf)}
	return a, errors.Join(errs...)
}

// advertised returns the IP:port to advertise for one listener. configured is an IP address or host name with an
// optional port. If it is empty, the result is derived from the bind address.
func advertised(configured, bind string, hostAddr func() (netip.Addr, error)) (string, error) {
	host, port, err := net.SplitHostPort(bind)
	if err != nil {
		return "", err
	}
	if configured == "" {
		ip, err := netip.ParseAddr(host)
		if err == nil && ip.IsUnspecified() {
			ip, err = hostAddr()
		}
		return net.JoinHostPort(ip.String(), port), err
	}
	bindPort, _ := strconv.Atoi(port)
	if ip, err := netip.ParseAddr(configured); err == nil && endsWithAgentPort(configured, ip, bindPort) {
		i := strings.LastIndexByte(configured, ':')
		return "", fmt.Errorf("%q needs brackets around the IPv6 address: write \"[%s]%s\"", configured, configured[:i],
			configured[i:])
	}
	host = configured
	if h, p, err := net.SplitHostPort(configured); err == nil {
		host, port = h, p
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return "", fmt.Errorf("%q has an invalid port", configured)
	}
	ip, err := resolve(strings.Trim(host, "[]"))
	if err == nil && ip.IsUnspecified() {
		err = fmt.Errorf("%s is a wildcard address; specify an address that other agents can reach", ip)
	}
	return net.JoinHostPort(ip.String(), port), err
}

// resolve parses an IP address or resolves a host name, preferring IPv4.
func resolve(host string) (netip.Addr, error) {
	if strings.Contains(host, "{{") {
		return netip.Addr{}, fmt.Errorf("templates such as %s are not supported; specify an IP address", host)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(ips) == 0 {
		return netip.Addr{}, fmt.Errorf("%q is neither an IP address nor a name that resolves to one: %w", host, err)
	}
	for _, ip := range ips {
		if ip.Unmap().Is4() {
			return ip.Unmap(), nil
		}
	}
	return ips[0], nil
}

// hostAddress returns the address at which other hosts are most likely to reach this machine. It never returns the
// floating IP, which a previous agent process may have left on an interface.
func hostAddress(floating netip.Addr) (netip.Addr, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("list network interfaces: %w", err)
	}
	found := map[string][]netip.Addr{}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, _ := i.Addrs() // fails if the interface is being removed
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				found[i.Name] = append(found[i.Name], p.Addr())
			}
		}
	}
	routes, err := os.ReadFile("/proc/net/route")
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read routes: %w", err)
	}
	return pickAddress(found, defaultInterface(string(routes)), floating)
}

// pickAddress returns the only private IPv4 address of the interface with the default route, or of all interfaces if
// there is no default route. If there is no private address, it returns the only public one.
func pickAddress(found map[string][]netip.Addr, defaultName string, floating netip.Addr) (netip.Addr, error) {
	where := "interface " + defaultName + ", which has the default route,"
	if defaultName == "" {
		where = "this host, which has no default route,"
	}
	var private, public []netip.Addr
	for name, addrs := range found {
		if defaultName != "" && name != defaultName {
			continue
		}
		for _, a := range addrs {
			switch {
			case !a.Is4() || a.IsLoopback() || a.IsLinkLocalUnicast() || a == floating:
			case a.IsPrivate():
				private = append(private, a)
			default:
				public = append(public, a)
			}
		}
	}
	candidates := private
	if len(private) == 0 {
		candidates = public
	}
	const hint = "set the addresses to advertise with advertise { http, rpc, serf }, or listen on one address with " +
		"bind_addr"
	switch len(candidates) {
	case 0:
		return netip.Addr{}, fmt.Errorf("%s has no IPv4 address; %s", where, hint)
	case 1:
		return candidates[0], nil
	}
	return netip.Addr{}, fmt.Errorf("%s has several addresses (%v); %s", where, candidates, hint)
}

// defaultInterface parses the contents of /proc/net/route and returns the interface of the default route with the
// lowest metric, or "" if there is none.
func defaultInterface(table string) string {
	name, best := "", math.MaxInt
	lines := bufio.NewScanner(strings.NewReader(table))
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 8 || f[1] != "00000000" || f[7] != "00000000" {
			continue
		}
		if metric, err := strconv.Atoi(f[6]); err == nil && metric < best {
			name, best = f[0], metric
		}
	}
	return name
}
