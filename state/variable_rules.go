package state

import (
	"slices"
	"strings"
)

// VariableRules holds the variable rules of a set of policies. The rules with Nomad's semantics and the others each
// reach a decision, and a denial by either wins. The zero value allows nothing. Reads are safe for concurrent use.
//
// The API and the templates of tasks share it, so that a policy means the same to both.
type VariableRules struct {
	namespaces map[string]*namespaceRules // by pattern
	nomad      pathRules                  // by nomadRuleKey of both patterns
}

type namespaceRules struct {
	denied bool
	paths  pathRules
}

// pathRules holds the capabilities of each pattern.
type pathRules map[string]map[string]bool

func (r pathRules) add(pattern string, capabilities []string, implyList ...string) {
	if r[pattern] == nil {
		r[pattern] = map[string]bool{}
	}
	for _, c := range capabilities {
		r[pattern][c] = true
		if slices.Contains(implyList, c) {
			r[pattern][VariableList] = true
		}
	}
}

// nomadRuleKey joins a namespace and a path, which Nomad matches as one name.
func nomadRuleKey(namespace, path string) string { return namespace + "\x00" + path }

// closestRule returns the first pattern, in the given order, that matches a name, and its rule.
func closestRule[R any](rules map[string]R, name string, order func(a, b string) int) (best string, rule R) {
	for pattern, r := range rules {
		if MatchesPattern(pattern, name) && (best == "" || order(pattern, best) < 0) {
			best, rule = pattern, r
		}
	}
	return best, rule
}

// AddNamespace adds a namespace rule. Even without paths, it hides the grants of less specific patterns.
func (v *VariableRules) AddNamespace(pattern string, denied bool) {
	if v.namespaces == nil {
		v.namespaces = map[string]*namespaceRules{}
	}
	if v.namespaces[pattern] == nil {
		v.namespaces[pattern] = &namespaceRules{paths: pathRules{}}
	}
	if denied {
		v.namespaces[pattern].denied = true
	}
}

// AddPath adds a path rule.
func (v *VariableRules) AddPath(namespace, path string, capabilities []string) {
	v.AddNamespace(namespace, false)
	v.namespaces[namespace].paths.add(path, capabilities, VariableRead, VariableWrite)
}

// AddNomadPath adds a path rule with Nomad's semantics.
func (v *VariableRules) AddNomadPath(namespace, path string, capabilities []string) {
	if v.nomad == nil {
		v.nomad = pathRules{}
	}
	v.nomad.add(nomadRuleKey(namespace, path), capabilities, VariableRead)
}

// Allows reports whether the rules grant a capability on a variable.
func (v *VariableRules) Allows(namespace, path, capability string) bool {
	own, denied := v.decide(namespace, path)
	_, nomad := closestRule(v.nomad, nomadRuleKey(namespace, path), ComparePatternsAsNomad)
	return !denied && !nomad[VariableDeny] && (own[capability] || nomad[capability])
}

// Denies reports whether a deny rule applies to a variable.
func (v *VariableRules) Denies(namespace, path string) bool {
	_, denied := v.decide(namespace, path)
	_, nomad := closestRule(v.nomad, nomadRuleKey(namespace, path), ComparePatternsAsNomad)
	return denied || nomad[VariableDeny]
}

// Revokes reports whether the rules take away a task's implicit access to a variable that is named after it. In Nomad,
// only a rule without wildcards does, by replacing that access.
func (v *VariableRules) Revokes(namespace, path string) bool {
	for pattern, n := range v.namespaces {
		if !MatchesPattern(pattern, namespace) {
			continue
		}
		if _, rule := closestRule(n.paths, path, ComparePatterns); rule[VariableDeny] {
			return true
		}
	}

	_, denied := v.decide(namespace, path)
	return denied || v.nomad[nomadRuleKey(namespace, path)] != nil
}

// AllowsSome reports whether a rule that is not a denial applies to some path in a namespace.
func (v *VariableRules) AllowsSome(namespace string) bool {
	if _, n := closestRule(v.namespaces, namespace, ComparePatterns); n != nil {
		if n.denied {
			return false
		}
		for _, rule := range n.paths {
			if !rule[VariableDeny] {
				return true
			}
		}
	}

	for key, rule := range v.nomad {
		if pattern, _, _ := strings.Cut(key, "\x00"); !rule[VariableDeny] && MatchesPattern(pattern, namespace) {
			return true
		}
	}
	return false
}

// decide evaluates the rules with Drover's semantics. The most specific namespace pattern applies, unless a wider one
// denies the variable with a closer path, or with a closer match of namespace and path combined.
func (v *VariableRules) decide(namespace, path string) (granted map[string]bool, denied bool) {
	name, n := closestRule(v.namespaces, namespace, ComparePatterns)
	if n == nil {
		return nil, false
	}
	pattern, granted := closestRule(n.paths, path, ComparePatterns)
	if n.denied || granted[VariableDeny] {
		return nil, true
	}

	for widerName, wider := range v.namespaces {
		if wider == n || !MatchesPattern(widerName, namespace) {
			continue
		}
		widerPattern, rule := closestRule(wider.paths, path, ComparePatterns)
		closerPath := granted == nil || literalLen(widerPattern) > literalLen(pattern)
		closerCombined := literalLen(widerName+widerPattern) >= literalLen(name+pattern)
		if rule[VariableDeny] && (closerPath || closerCombined) {
			return nil, true
		}
	}
	return granted, false
}
