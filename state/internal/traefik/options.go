package traefik

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// Options reads the options of one middleware, whose names are in lower case. The first invalid value is kept in Err.
type Options struct {
	Prefix string                                // such as "forwardauth."
	Get    func(option string) string            // returns an option's value and marks the option as used
	Sub    func(prefix string) map[string]string // returns the options below a prefix, by the rest of their names
	Err    error
}

// Failf records an error unless there is one already.
func (o *Options) Failf(format string, args ...any) {
	o.Err = cmp.Or(o.Err, fmt.Errorf(format, args...))
}

// Text returns an option's value, or "" if it is not set.
func (o *Options) Text(option string) string { return o.Get(o.Prefix + option) }

// List returns the values of an option. They are separated by commas, or by newlines in a stored configuration whose
// values contain commas.
func (o *Options) List(option string) (all []string) {
	text, separator := o.Text(option), ","
	if strings.Contains(text, "\n") {
		separator = "\n"
	}
	for value := range strings.SplitSeq(text, separator) {
		if value = strings.TrimSpace(value); value != "" {
			all = append(all, value)
		}
	}
	return all
}

// Bool returns the value of a boolean option, or false if it is not set.
func (o *Options) Bool(option string) bool {
	value, err := strconv.ParseBool(stabletext.ToLower(cmp.Or(o.Text(option), "false")))
	if err != nil {
		o.Failf("%s must be true or false", option)
	}
	return value
}

// Int returns the value of an option that is a whole number from low to high, or 0 if it is not set.
func (o *Options) Int(option string, low, high int64) int64 {
	text := o.Text(option)
	if text == "" {
		return 0
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < low || n > high {
		o.Failf("%s must be a whole number from %d to %d, got %.32q", option, low, high, text)
	}
	return n
}

// Bytes returns a size limit. 0 means no limit, which Traefik also writes as -1.
func (o *Options) Bytes(option string) int64 { return max(0, o.Int(option, -1, 1<<53)) }

// Duration returns the value of an option such as "100ms". A plain number means seconds.
func (o *Options) Duration(option string) time.Duration {
	text := cmp.Or(o.Text(option), "0")
	if _, err := strconv.Atoi(text); err == nil {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		o.Failf("%s must be a duration such as 500ms, got %.32q", option, o.Text(option))
	}
	return d
}

// Networks returns a list of IP addresses and CIDR ranges, all as ranges.
func (o *Options) Networks(option string) []string {
	all := o.List(option)
	for i, text := range all {
		if ip, err := netip.ParseAddr(text); err == nil {
			all[i] = netip.PrefixFrom(ip, ip.BitLen()).String()
		} else if _, err := netip.ParsePrefix(text); err != nil {
			o.Failf("%q is not an IP address or CIDR range", text)
		}
	}
	return all
}

// Headers returns a list of header names.
func (o *Options) Headers(option string) []string {
	all := o.List(option)
	for _, name := range all {
		if !httpguts.ValidHeaderFieldName(name) {
			o.Failf("%s: %.64q is not a header name", option, name)
		}
	}
	return all
}

// Require records an error unless an option is present.
func (o *Options) Require(present bool, option string) {
	if !present {
		o.Failf("missing %s", option)
	}
}

// GRPCWeb translates gRPC-Web calls to gRPC.
type GRPCWeb struct {
	Origins []string `json:",omitempty"` // the allowed CORS origins; "*" allows all
}
