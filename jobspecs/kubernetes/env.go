package kubernetes

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

var (
	serviceVariable = regexp.MustCompile(`\b([A-Z][A-Z0-9_]*)_SERVICE_(HOST|PORT)(?:_([A-Z0-9_]+))?\b`)
	// upperCaseName tells a variable from the shell's $(command).
	upperCaseName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
)

// resolveEnv determines the container's environment. Later definitions replace earlier ones.
func (t *task) resolveEnv() {
	t.addServiceVariables()
	if t.w.batch != nil && t.w.isIndexed() {
		t.env["JOB_COMPLETION_INDEX"] = variable("NOMAD_ALLOC_INDEX")
	}

	for _, from := range t.ct.EnvFrom {
		t.addEnvFrom(from)
	}

	for _, v := range t.ct.Env {
		switch {
		case v.ValueFrom == nil || isEmpty(v.ValueFrom.node):
			t.setEnv(v.Name, t.expandEnv(v.field("value"), v.Value))
		case v.Value != "":
			t.fail(v.position, "has both value and valueFrom", "remove one of them")
		default:
			t.addValueFrom(v.Name, v.ValueFrom)
		}
	}

	if _, defined := t.lookupEnv("HOSTNAME"); !defined {
		t.env["HOSTNAME"] = t.w.hostname()
	}
	t.envResolved = true
}

func (t *task) setEnv(name string, value text) {
	t.env[name] = value
	for _, s := range t.secrets {
		delete(s.env, name)
	}
}

func (t *task) lookupEnv(name string) (text, bool) {
	if value, found := t.env[name]; found {
		return value, true
	}

	value, found := t.fromSecrets[name]
	return value, found
}

// addServiceVariables defines the variables such as DB_SERVICE_HOST that the pod or its ConfigMaps mention.
func (t *task) addServiceVariables() {
	if !valueOr(t.w.pod.EnableServiceLinks, true) {
		return
	}

	scan := func(s string) {
		if !t.spend(t.ct.position, 1+len(s)/16) || !strings.Contains(s, "_SERVICE_") ||
			!t.spend(t.ct.position, len(s)) {
			return
		}
		for _, m := range serviceVariable.FindAllStringSubmatch(s, -1) {
			if value := t.serviceValue(m[1], m[2], m[3]); value != "" {
				t.env[m[0]] = literal(value)
				t.note(t.ct.position, "uses "+shorten(m[0])+", so a change of its value replaces long-running pods")
			}
		}
	}

	scanned := map[*object]bool{nil: true}
	eachScalar(t.w.pod.node, func(s string) {
		scan(s)
		if o := t.objects[objectKey{"ConfigMap", t.w.namespace, s}]; !scanned[o] {
			scanned[o] = true
			eachScalar(o.root.field("data").node, scan)
		}
	})
}

// serviceValue returns the HOST or a PORT of a service, given the parts of a variable's name, or "".
func (t *task) serviceValue(service, part, port string) string {
	s := refer[serviceSpec](t.converter, t.w, "Service", dnsName(dnsLabel(service, 63)))
	if s == nil || s.isHeadless() {
		return ""
	}
	if part == "HOST" && port == "" {
		return s.object.name
	}

	for _, p := range s.Ports {
		if part == "PORT" && (port == "" || string(p.Name) == dnsLabel(port, 63)) {
			return strconv.Itoa(int(p.Port))
		}
	}
	return ""
}

func (t *task) addEnvFrom(from envFromSource) {
	kind, ref := "ConfigMap", cmp.Or(from.SecretRef, from.ConfigMapRef)
	if from.SecretRef != nil {
		kind = "Secret"
	}
	if countTrue(from.SecretRef != nil, from.ConfigMapRef != nil) != 1 || ref.Name == "" {
		t.fail(from.position, "needs the name of exactly one source", "set configMapRef.name or secretRef.name")
		return
	}

	source := t.source(ref.position, kind, ref.Name, ref.Optional)
	if !t.spend(from.position, len(source.values)*(nodeCost+len(from.Prefix))) {
		return
	}
	if source.inline != nil {
		for key, value := range source.inline.Data {
			t.env[from.Prefix+key] = literal(value)
		}
		return
	}

	block := t.newSecret(source, source.name)
	block.envAll, block.envPrefix = true, from.Prefix
	if source.values == nil {
		t.opaque = append(t.opaque, block)
		if from.path != t.ct.EnvFrom[0].path {
			t.note(from.position,
				"the keys of "+source.path+" are unknown; make sure that no earlier source has the same")
		}
	}

	for key := range source.values {
		if _, defined := t.lookupEnv(from.Prefix + key); defined {
			t.env[from.Prefix+key] = block.item(key)
			t.needKeys(source.name)
		}
		t.fromSecrets[from.Prefix+key] = block.item(key)
	}
}

func (t *task) addValueFrom(name string, from *envVarSource) {
	switch {
	case countTrue(from.ConfigMapKeyRef != nil, from.SecretKeyRef != nil, from.FieldRef != nil,
		from.ResourceFieldRef != nil) > 1:
		t.fail(from.position, "has several sources", "keep one of them")
	case from.ConfigMapKeyRef != nil:
		t.addKeyRef(name, "ConfigMap", from.ConfigMapKeyRef)
	case from.SecretKeyRef != nil:
		t.addKeyRef(name, "Secret", from.SecretKeyRef)
	case from.FieldRef != nil:
		t.setEnv(name, t.podField(from.FieldRef))
	case from.ResourceFieldRef != nil:
		t.setEnv(name, t.resourceField(from.ResourceFieldRef))
	}
}

func (t *task) addKeyRef(name, kind string, ref *keySelector) {
	source := t.source(ref.position, kind, ref.Name, ref.Optional)
	if !t.checkKey(ref.field("key"), source, ref.Key) {
		return
	}
	if source.inline != nil {
		t.setEnv(name, literal(source.values[ref.Key]))
		return
	}

	block := t.secretFor(source)
	if _, known := source.values[ref.Key]; known || !ref.Optional {
		t.setEnv(name, block.item(ref.Key))
		if ref.Optional {
			t.needKeys(source.name)
		}
		return
	}

	// The variable must stay unset while the item is missing.
	if _, defined := t.env[name]; defined {
		t.note(ref.position, "omitted: an optional key cannot replace the earlier value of "+shorten(name))
		return
	}
	block.env[name] = ref.Key
	t.fromSecrets[name] = block.item(ref.Key)
}

func (t *task) expandEnv(at position, s string) text {
	return t.expand(at, s, func(name string) (text, bool) {
		t.needKeysFor(name)
		if value, found := t.lookupEnv(name); found || !upperCaseName.MatchString(name) {
			return value, found
		}

		candidates := slices.DeleteFunc(slices.Clone(t.opaque), func(b *secretBlock) bool {
			return !strings.HasPrefix(name, b.envPrefix)
		})
		switch shown := "$(" + shorten(name) + ")"; {
		case len(candidates) == 0:
			t.note(at, shown+" stays as text, because the input does not define it")
		case len(candidates) == 1:
			note := shown + " is expected in the variable " + candidates[0].path
			if candidates[0].optional {
				note += "; otherwise it becomes empty, so write $" + shown + " to keep the text"
			}
			t.note(at, note)
			return candidates[0].item(strings.TrimPrefix(name, candidates[0].envPrefix)), true
		case t.envResolved:
			t.note(at, shown+" is expected in one of the sources that are not in the input")
			return variable("env." + name), true
		default:
			t.fail(at, shown+" may come from several sources that are not in the input", "define it in env")
		}
		return "", false
	})
}

// needKeysFor records the Secrets without which $(name) would expand differently.
func (t *task) needKeysFor(name string) {
	_, fromSecret := t.fromSecrets[name]
	if !fromSecret || !t.spend(t.ct.position, len(t.ct.EnvFrom)) {
		return
	}

	var secrets []string
	for _, from := range t.ct.EnvFrom {
		if from.SecretRef != nil {
			secrets = append(secrets, string(from.SecretRef.Name))
		}
	}
	if len(secrets) > 1 || !upperCaseName.MatchString(name) {
		for _, secret := range secrets {
			t.needKeys(secret)
		}
	}
}

// arguments returns the words of a command with their variables expanded.
func (t *task) arguments(at position, words []string) (out []string) {
	for _, word := range words {
		out = append(out, t.value(at, t.expandEnv(at, word)))
	}
	return out
}

func (t *task) writeEnv(b *hclgen.Body) {
	at := t.ct.field("env")

	values := map[string]string{}
	for _, name := range sorted(t.env) {
		values[name] = t.value(at, t.env[name])
	}
	b.SetMap("env", values)
}
