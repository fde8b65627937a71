package compose

import (
	"cmp"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// healthCheck returns the health check of a service, or nil if it has none.
func (c *converter) healthCheck(s *service) *types.HealthCheckConfig {
	check := s.HealthCheck
	if check != nil && (check.Disable || len(check.Test) == 0 || check.Test[0] == "NONE") {
		if !check.Disable && len(check.Test) == 0 {
			c.note(s.Name+".healthcheck", "the image's HEALTHCHECK is not run: add its command to the Compose file, "+
				"or add a check to the job file")
		}
		check = nil
	}
	return check
}

func (s *service) check(h *types.HealthCheckConfig, b *body) {
	args := []string(h.Test[1:])
	shell := h.Test[0] == "CMD-SHELL"
	if label, path, ok := s.httpProbe(args, shell); ok {
		b.Set("type", "http")
		b.Set("path", path)
		if label != s.ports[0].label {
			b.Set("port", label)
		}
	} else {
		b.Set("type", "script")
		if shell {
			args = []string{"/bin/sh", "-c", strings.Join(args, " ")}
		}
		b.Set("command", args[0])
		b.SetNonEmpty("args", args[1:])
	}
	b.Set("interval", atLeastSecond(h.Interval))
	b.Set("timeout", atLeastSecond(h.Timeout))
	if h.Retries != nil && *h.Retries > 1 {
		b.Set("failures_before_critical", int(min(*h.Retries, 1000))) // capped by min
	}
}

// atLeastSecond returns a check's interval or timeout: Compose's default if d is unset, and at least the minimum of one
// second.
func atLeastSecond(d *types.Duration) time.Duration {
	if d == nil || *d == 0 {
		return 30 * time.Second
	}
	return max(time.Duration(*d), time.Second)
}

// simpleHTTPCommand matches a curl or wget command that only sends a request to localhost.
var simpleHTTPCommand = regexp.MustCompile(`^(?:curl|wget)((?: -[-\w=]+| /dev/null)*) ["']?(?:http://)?(localhost[:/][^\s"'$]*|127\.0\.0\.1[:/][^\s"'$]*)["']?` +
	`(?: -[-\w=]+| /dev/null)*(?: (?:\|\| exit 1|>/dev/null|> /dev/null|2>&1))*$`)

// httpProbe returns the port and path of a health check command that can be replaced by an HTTP check, which needs no
// program in the image.
func (s *service) httpProbe(args []string, shell bool) (label, path string, ok bool) {
	text := strings.Join(args, " ")
	m := simpleHTTPCommand.FindStringSubmatch(text)
	if m == nil || !shell && strings.ContainsAny(text, "|>") || regexp.MustCompile(` -(X|d|H|-data|-header|-request)`).
		MatchString(m[1]) {
		return "", "", false
	}
	u, err := url.Parse("http://" + m[2])
	if err != nil {
		return "", "", false
	}
	number, err := strconv.Atoi(cmp.Or(u.Port(), "80"))
	for _, p := range s.ports {
		if err == nil && p.to == number {
			return p.label, cmp.Or(u.RequestURI(), "/"), true
		}
	}
	return "", "", false
}
