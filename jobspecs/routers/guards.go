package routers

import (
	"regexp"
	"slices"
	"strings"
)

// Settings of a Guard that a router can take over.
const (
	Middlewares = "http.middlewares"
	TLSOptions  = "http.tls.options"
)

// Guard is a setting of a Traefik service that may restrict who can use an entry point.
type Guard struct {
	EntryPoint, Setting string
	Value               string // names of middlewares or TLS options; otherwise "true"
	NotDefault          bool   // routers that name no entry point do not use this one
}

// String returns the setting. After a router's prefix, it is a tag that closes the router.
func (g Guard) String() string {
	return "entrypoints." + g.EntryPoint + "." + g.Setting + "=" + g.Value
}

// Remedy tells how a router gets the same protection from the ingress.
func (g Guard) Remedy() string {
	switch g.Setting {
	case Middlewares:
		return "add " + g.Value + " to the label traefik.http.routers.NAME.middlewares of each router"
	case TLSOptions:
		return "add the label traefik.http.routers.NAME.tls.options=" + g.Value + " to each router"
	}
	return "protect each route in its labels"
}

var closingTag = regexp.MustCompile(`^traefik\.(?:http\.routers\.[^.]+\.)?entrypoints\.([^.]+)\.([^=]+)=(.*)`)

// ClosedBy returns the guard for which a tag closes a router.
func ClosedBy(tag string) (Guard, bool) {
	m := closingTag.FindStringSubmatch(tag)
	if m == nil {
		return Guard{}, false
	}
	return Guard{EntryPoint: m[1], Setting: m[2], Value: m[3]}, true
}

// Bypasses reports whether Traefik applies a guard to the router, and the router's own options lack it.
func (r Router) Bypasses(g Guard) bool {
	entryPoints := List(r.Options["entrypoints"])
	byDefault := len(entryPoints) == 0 && !g.NotDefault
	if !byDefault && !slices.Contains(entryPoints, g.EntryPoint) {
		return false
	}

	switch g.Setting {
	case Middlewares:
		own := r.Middlewares()
		return slices.ContainsFunc(List(g.Value), func(name string) bool {
			return !slices.Contains(own, middlewareName(name))
		})
	case TLSOptions:
		return r.Options["tls.options"] == ""
	}
	return true
}

// Middlewares returns the names of the router's own middlewares.
func (r Router) Middlewares() (names []string) {
	for _, name := range List(r.Options["middlewares"]) {
		names = append(names, middlewareName(name))
	}
	return names
}

// AdmitsAll reports whether tags define a middleware, and only as one that rejects no client. others lists further
// kinds that count as such.
func AdmitsAll(middleware string, tags []string, others ...string) (defined bool) {
	harmless := append(others, "compress", "headers", "redirectscheme", "redirectregex", "retry", "errors", "buffering")
	prefix := "traefik.http.middlewares." + middlewareName(middleware) + "."

	for _, tag := range tags {
		option, ok := strings.CutPrefix(strings.ToLower(tag), prefix)
		kind := option[:strings.IndexAny(option+".", ".=")]
		if ok && (!slices.Contains(harmless, kind) || strings.HasPrefix(option, "headers.allowedhosts")) {
			return false
		}
		defined = defined || ok
	}
	return defined
}

// middlewareName returns a reference to a middleware in the form that labels can always use.
func middlewareName(written string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(written), "@docker"), "@swarm")
}

// List splits the value of an option that has several.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}
