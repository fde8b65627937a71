package auth

// NamespacePatterns returns the names and patterns of the namespaces in which r grants anything, most specific first.
// It returns none if r grants every permission.
func (r *Rights) NamespacePatterns() (patterns []string) {
	for i := range r.namespaces {
		if n := &r.namespaces[i]; !n.denied {
			patterns = append(patterns, n.pattern)
		}
	}
	return patterns
}
