package compose

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// directoryVariable matches the start of a value that depends on who applies a project, and from where.
var directoryVariable = regexp.MustCompile(`^\$\{?(HOME|PWD)\b`)

// portablePaths maps absolute paths to the way that the Compose files spell them, such as ../data or ~/data. The
// library makes all paths absolute, which would give each checkout and each user another volume.
type portablePaths map[string]string

// add records a value of the project in dir, before and after interpolation, if it starts with such a path.
func (p portablePaths) add(dir string, env map[string]string, text, value string) {
	home, _ := os.UserHomeDir() // the library ignores the error too
	base := map[string]string{"~": home, "..": filepath.Dir(dir)}

	if m := directoryVariable.FindStringSubmatch(text); m != nil && env[m[1]] != "" {
		base = map[string]string{"~": env["HOME"], "..": filepath.Dir(env["PWD"])}
		value = map[string]string{"HOME": "~", "PWD": "."}[m[1]] + strings.TrimPrefix(value, env[m[1]])
	}

	source, _, _ := strings.Cut(value, ":")
	source = path.Clean(filepath.ToSlash(source))
	if first, rest, _ := strings.Cut(source, "/"); base[first] != "" {
		absolute := path.Join("/", filepath.ToSlash(base[first]), rest)
		p[absolute] = max(p[absolute], source) // values arrive in any order
	}
}

// portablePath returns a boundPath.path in a form that is the same on all machines.
func (c *converter) portablePath(name string) string {
	if name == "." || path.IsAbs(name) {
		return cmp.Or(c.variables.paths[name], name)
	}
	return "./" + name
}

// isRelativeToCheckout reports whether a path outside the project depends on where the project is. portablePaths
// lacks those of included files, but the checkout of a followed stack has a top-level directory to itself.
func (c *converter) isRelativeToCheckout(name string) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(c.project.WorkingDir, "/"), "/")
	return !path.IsAbs(c.portablePath(name)) || isOrBelow(name, "/"+top)
}
