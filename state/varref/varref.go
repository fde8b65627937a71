package varref

import "strings"

// Others is the namespace of a list that covers all namespaces except the job's.
const Others = "*"

// Join returns the reference to a path in a namespace, for a job in the namespace own.
func Join(namespace, path, own string) string {
	if namespace == own {
		return path
	}
	return "@" + namespace + "//" + path
}

// Split reverses Join.
func Split(ref, own string) (namespace, path string) {
	if rest, qualified := strings.CutPrefix(ref, "@"); qualified {
		if namespace, path, found := strings.Cut(rest, "//"); found {
			return namespace, path
		}
	}
	return own, ref
}

// Display returns a reference as a template writes it: "path" or "path@namespace".
func Display(ref string) string {
	if namespace, path := Split(ref, ""); namespace != "" {
		return path + "@" + namespace
	}
	return ref
}
