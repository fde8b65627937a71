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

// BindAddrs are the addresses, IP:port, to listen on.
func (c Config) BindAddrs() Addrs {
	at := func(addr string, port int) string {
		if addr == "" {
			addr = c.BindAddr
		}
		return net.JoinHostPort(addr, strconv.Itoa(port))
	}
	return Addrs{HTTP: at(c.Addresses.HTTP, c.Ports.HTTP), RPC: at(c.Addresses.RPC, c.Ports.RPC),
		Serf: at(c.Addresses.Serf, c.Ports.Serf)}
}

// ExplainBind names the key behind an error of listening at one of BindAddrs ("http", "rpc" or "serf") when its address
// is none of this machine: most often the machine has got another one.
func (c Config) ExplainBind(listener string, err error) error {
	// memberlist passes on the text only.
	if !errors.Is(err, syscall.EADDRNOTAVAIL) && !strings.Contains(err.Error(), syscall.EADDRNOTAVAIL.Error()) {
		return err
	}
	key, ip := "bind_addr", c.BindAddr
	if own := map[string]string{"http": c.Addresses.HTTP, "rpc": c.Addresses.RPC,
		"serf": c.Addresses.Serf}[listener]; own != "" {
		key, ip = "addresses."+listener, own
	}
	if host, _, _ := net.SplitHostPort(c.NomadAddr); listener == "nomad" && host != "" {
		key, ip = "nomad_addr", host
	}
	return fmt.Errorf("%s is not an address of this machine; change %s%s", ip, c.at(key), hereAre())
}

// hereAre lists the addresses of this machine that others may reach: ", for example to 10.0.0.7".
func hereAre() string {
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

// BindNomad is the address, IP:port, to answer Nomad's clients at; "" for none. Without an IP it is the API's.
func (c Config) BindNomad() string {
	host, port, err := net.SplitHostPort(c.NomadAddr)
	if err != nil {
		return c.NomadAddr // "", or what Validate refuses
	}
	if api, _, err := net.SplitHostPort(c.BindAddrs().HTTP); err == nil && host == "" {
		host = api
	}
	return net.JoinHostPort(host, port)
}

// AdvertiseAddrs are the addresses, IP:port, that others reach this agent at. An agent that listens on every address
// and is not told what to say takes the private address of the interface with the default route.
func (c Config) AdvertiseAddrs() (Addrs, error) {
	shared, _ := netip.ParseAddr(c.Ingress.Address) // invalid if there is none
	return c.advertise(func() (netip.Addr, error) { return hostAddress(shared) })
}

func (c Config) advertise(own func() (netip.Addr, error)) (Addrs, error) {
	bind := c.BindAddrs()
	var errs []error
	one := func(name, told, bind string) string {
		addr, err := advertised(told, bind, own)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.at("advertise."+name), err))
		}
		return addr
	}
	a := Addrs{HTTP: one("http", c.Advertise.HTTP, bind.HTTP), RPC: one("rpc", c.Advertise.RPC, bind.RPC),
		Serf: one("serf", c.Advertise.Serf, bind.Serf)}
	return a, errors.Join(errs...)
}

// advertised is told, an IP or name with or without a port, or what follows from where the agent listens.
func advertised(told, bind string, own func() (netip.Addr, error)) (string, error) {
	host, port, err := net.SplitHostPort(bind)
	if err != nil {
		return "", err
	}
	if told == "" {
		ip, err := netip.ParseAddr(host)
		if err == nil && ip.IsUnspecified() {
			ip, err = own()
		}
		return net.JoinHostPort(ip.String(), port), err
	}
	listens, _ := strconv.Atoi(port)
	if ip, err := netip.ParseAddr(told); err == nil && portBehind(told, ip, listens) {
		i := strings.LastIndexByte(told, ':')
		return "", fmt.Errorf("%q needs brackets around the IPv6 address: write \"[%s]%s\"", told, told[:i], told[i:])
	}
	host = told
	if h, p, err := net.SplitHostPort(told); err == nil {
		host, port = h, p
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return "", fmt.Errorf("%q has a bad port", told)
	}
	ip, err := resolve(strings.Trim(host, "[]"))
	if err == nil && ip.IsUnspecified() {
		err = fmt.Errorf("%s means every address: name one that others can reach", ip)
	}
	return net.JoinHostPort(ip.String(), port), err
}

// resolve takes an IP, or asks for that of a name.
func resolve(host string) (netip.Addr, error) {
	if strings.Contains(host, "{{") {
		return netip.Addr{}, fmt.Errorf("templates such as %s are not supported: write the address", host)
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

// hostAddress finds the address of this machine that others most likely reach it at. That is never the floating IP,
// which an earlier agent may have left on an interface.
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
		addrs, _ := i.Addrs() // an interface that is just going away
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

// pickAddress takes the one private IPv4 address of the interface with the default route; where there is no such route,
// the one of all interfaces; where there is no private address, the one public.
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
	const do = "tell others where to find this agent: advertise { http, rpc, serf }, or listen on one address: " +
		"bind_addr"
	switch len(candidates) {
	case 0:
		return netip.Addr{}, fmt.Errorf("%s has no IPv4 address: %s", where, do)
	case 1:
		return candidates[0], nil
	}
	return netip.Addr{}, fmt.Errorf("%s has several addresses (%v): %s", where, candidates, do)
}

// defaultInterface reads /proc/net/route: the interface of the default route with the lowest metric; "" without one.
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
