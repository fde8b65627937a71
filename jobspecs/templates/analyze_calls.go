package templates

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"text/template/parse"
)

// Requirement is a variable that a template waits for.
type Requirement struct {
	Path      string
	Namespace string   // "" unless the template names one
	Items     []string // the items that the template uses without testing for them, sorted
	Key       bool     // Path is a Consul key, which may also be an item of the parent variable
	Literal   string   // the Vault path, if it differs from Path; a variable with that path takes precedence
}

// variableUse is a call that reads a variable.
type variableUse struct {
	Requirement
	optional map[string]bool // by item that is used: whether the template handles its absence
}

// existence is the type of the results of nomadVarExists and keyExists during an analysis.
type existence bool

// Requirements returns the variables without which a template cannot be rendered, as far as their paths follow from
// its text and from env, which returns the known environment variables. It omits the reads that have a default or
// depend on a test for existence.
func (t Template) Requirements(env func(name string) (string, bool)) (all []Requirement) {
	r := &rendering{available: uncalledFunctions()}
	tmpl, err := r.parse(t)
	if err != nil {
		return nil // Check reports it
	}
	for _, use := range analyze(tmpl, r.funcs, env).reads {
		for _, item := range slices.Sorted(maps.Keys(use.optional)) {
			if !use.optional[item] {
				use.Items = append(use.Items, item)
			}
		}
		all = append(all, use.Requirement)
	}
	return all
}

// call returns the result of a function, and reports a call that cannot succeed.
func (a *analysis) call(id *parse.IdentifierNode, args []value) value {
	name := id.Ident
	if reason := unsupportedReason(name); reason != "" {
		a.findings = append(a.findings, finding{id.Pos, Problem{Name: name, Message: name + " " + reason}})
		return value{}
	}
	if !a.checkArity(id, len(args)) {
		return value{}
	}
	switch name {
	case "nomadVar", "secret", "key":
		return a.readVariable(id, args)
	case "droverSecretEnv", "droverSecretFiles":
		a.readSecretBlock(args)
	case "nomadVarExists", "keyExists":
		a.existence++
		return value{typ: reflect.TypeFor[existence]()}
	case "service", "connect", "nomadService":
		a.checkServiceQuery(id, args)
	case "index":
		return a.index(args)
	case "byTag":
		if list := args[0].typ; list != nil && list.Kind() == reflect.Slice && list.Elem().Kind() == reflect.Struct {
			return value{typ: reflect.MapOf(reflect.TypeFor[string](), list)}
		}
	}
	return value{typ: resultType(name), constant: a.fold(name, args)}
}

// resultType returns the result type of the functions whose results have fields, and nil for the others.
func resultType(function string) reflect.Type {
	switch function {
	case "service", "connect":
		return reflect.TypeFor[[]healthService]()
	case "nomadService":
		return reflect.TypeFor[[]nomadService]()
	case "services", "nomadServices":
		return reflect.TypeFor[[]ServiceSummary]()
	case "node":
		return reflect.TypeFor[*catalogNode]()
	case "nodes":
		return reflect.TypeFor[[]Node]()
	case "ls", "safeLs", "tree", "safeTree":
		return reflect.TypeFor[[]keyPair]()
	case "byKey":
		return reflect.TypeFor[map[string]map[string]keyPair]()
	case "nomadVarList", "nomadVarListSafe":
		return reflect.TypeFor[[]variableMeta]()
	}
	return nil
}

func (a *analysis) checkArity(id *parse.IdentifierNode, got int) bool {
	f, ok := a.funcs[id.Ident]
	if !ok {
		return true // a builtin
	}
	t := reflect.TypeOf(f)
	switch want := t.NumIn(); {
	case t.IsVariadic() && got < want-1:
		a.warnf(id, id.Ident, "%s has too few arguments, so the template cannot be rendered", id.Ident)
	case !t.IsVariadic() && got != want:
		a.warnf(id, id.Ident, "the number of arguments of %s must be %d, not %d, so the template cannot be rendered",
			id.Ident, want, got)
	default:
		return true
	}
	return false
}

func (a *analysis) index(args []value) (v value) {
	if len(args) == 0 {
		return v
	}
	v = args[0]
	for _, arg := range args[1:] {
		if key, ok := arg.constant.(string); ok {
			v = a.mapElement(v, key)
		} else {
			v = value{typ: elementType(v.typ)}
		}
	}
	return v
}

// constants returns the arguments if all of them are known and short.
func constants(args []value) (all []any, ok bool) {
	for _, arg := range args {
		if text, _ := arg.constant.(string); arg.constant == nil || len(text) > maxFolded {
			return nil, false
		}
		all = append(all, arg.constant)
	}
	return all, len(all) > 0
}

func (a *analysis) checkServiceQuery(id *parse.IdentifierNode, args []value) {
	if all, ok := constants(args); ok {
		if _, err := ParseServiceQuery(id.Ident, toStrings(all)); err != nil {
			a.warnf(id, id.Ident, "%v", err)
		}
	}
}

// maxFolded limits the size in bytes of the constants that an analysis computes with.
const maxFolded = 1024

// formatWidth matches a printf verb with a width, which could make the result arbitrarily large.
var formatWidth = regexp.MustCompile(`%[^a-zA-Z%]*(\*|\d{3})`)

// fold returns the result of a function that builds or compares paths, or nil if it is not known.
func (a *analysis) fold(function string, args []value) any {
	all, ok := constants(args)
	words := toStrings(all)
	if !ok || len(strings.Join(words, "")) > maxFolded {
		return nil
	}
	switch function {
	case "env", "mustEnv", "envOrDefault":
		if a.env != nil {
			if v, known := a.env(words[0]); known {
				return v
			}
		}
	case "print":
		return fmt.Sprint(all...)
	case "printf":
		if !formatWidth.MatchString(words[0]) {
			return fmt.Sprintf(words[0], all[1:]...)
		}
	case "toLower":
		return strings.ToLower(words[0])
	case "toUpper":
		return strings.ToUpper(words[0])
	case "replaceAll":
		return strings.ReplaceAll(words[2], words[0], words[1])
	case "eq", "ne":
		return slices.Contains(words[1:], words[0]) == (function == "eq")
	}
	return nil
}

// dynamicSecret matches the paths of Vault's secrets engines that generate or compute their responses.
var dynamicSecret = regexp.MustCompile(`^(auth/token/|sys/|identity/oidc/token/|transit/|totp/code/|` +
	`[^/]+/(creds|static-creds|issue|sign|sts|roleset)/|[^/]*pki[^/]*/(cert|issuer)/)`)

// readVariable analyzes a call of nomadVar, secret or key.
func (a *analysis) readVariable(id *parse.IdentifierNode, args []value) (result value) {
	written, _ := args[0].constant.(string)
	use := &variableUse{optional: map[string]bool{}}
	switch id.Ident {
	case "nomadVar":
		use.Path, use.Namespace = splitNamespace(written)
		result = value{typ: reflect.TypeFor[entries](), use: use}
	case "key":
		use.Path, use.Key = keyPath(written), true
	case "secret":
		if len(args) > 1 {
			a.warnf(id, id.Ident, "%v", errSecretArguments)
			return value{}
		}
		literal, _, err := parseSecretPath(written)
		if err != nil {
			a.warnf(id, id.Ident, "%v", err)
		}
		if use.Path = withoutSegment(literal, "data"); use.Path != literal {
			use.Literal = literal
		}
		if dynamicSecret.MatchString(literal) && !strings.HasPrefix(literal, "kv") &&
			!strings.HasPrefix(literal, "secret") {
			a.warnf(id, id.Ident, "secret %q asks Vault to generate a secret, which is not supported; the task waits "+
				"until you store one in the variable %s", written, use.Path)
		}
		result = value{typ: reflect.TypeFor[secret[secretV1]](), use: use}
	}
	if use.Path != "" && a.guarded == 0 {
		a.reads = append(a.reads, use)
	}
	return result
}
