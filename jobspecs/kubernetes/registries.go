package kubernetes

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// loginItems returns the names of the items with the credentials for a registry. Each registry has its own, so that
// none receives the password for another.
func loginItems(registry string) (username, password string) {
	prefix := strings.NewReplacer(".", "_", ":", "__").Replace(taskconfig.CanonicalRegistry(registry))
	return prefix + "_username", prefix + "_password"
}

// Logins returns the credentials in the variable of an image pull secret, and nil for other variables.
func Logins(path string, items map[string]string) (logins []taskconfig.Credentials) {
	for _, name := range sorted(items) {
		if prefix, ok := strings.CutSuffix(name, "_username"); ok && strings.HasPrefix(path, registriesPrefix) {
			logins = append(logins, taskconfig.Credentials{
				Server:   strings.NewReplacer("__", ":", "_", ".").Replace(prefix),
				Username: items[name], Password: items[prefix+"_password"],
			})
		}
	}
	return logins
}

// registryLogins returns the credentials in an image pull secret, as the items of a variable.
func (c *converter) registryLogins(s *secret) map[string]string {
	var config struct {
		Auths map[string]struct{ Username, Password, Auth string }
	}

	var err error
	if data, found := s.values[".dockerconfigjson"]; found {
		err = json.Unmarshal([]byte(data), &config)
	} else if data, found := s.values[".dockercfg"]; found {
		err = json.Unmarshal([]byte(data), &config.Auths)
	}
	if err != nil { // its message could quote a password
		c.fail(s.field("data"), "is not a valid Docker configuration", "use `kubectl create secret docker-registry`")
	}

	items := map[string]string{}
	for _, registry := range sorted(config.Auths) {
		login := config.Auths[registry]
		if pair, err := base64.StdEncoding.DecodeString(login.Auth); err == nil && len(pair) > 0 {
			login.Username, login.Password, _ = strings.Cut(string(pair), ":")
		}

		if username, password := loginItems(registry); isKey(username) {
			items[username], items[password] = login.Username, login.Password
		} else {
			c.note(s.field("data"), "credentials for a pattern of registries are omitted; name each registry")
		}
	}
	return items
}

func registryOf(image string) string {
	host, _, hasPath := strings.Cut(image, "/")
	if hasPath && (host == "localhost" || strings.ContainsAny(host, ".:")) {
		return host
	}
	return taskconfig.DockerHub
}

// writeAuth uses the first pull secret for the image's registry, or else the first one that is not in the input. As in
// Kubernetes, the image is pulled without credentials while that one is missing.
func (t *task) writeAuth(b *hclgen.Body) {
	refs := t.w.pod.ImagePullSecrets
	if len(refs) == 0 {
		refs = t.account(t.w).ImagePullSecrets
	}
	username, password := loginItems(registryOf(t.ct.Image))

	var matching, absent dnsName
	for _, ref := range refs {
		switch s := t.findSecret(ref.Name); {
		case s != nil && s.logins[password] != "":
			matching = cmp.Or(matching, ref.Name)
		case s == nil && absent != "":
			t.note(ref.position, "of the pull secrets that are not in the input, only the first is used")
		case s == nil:
			absent = ref.Name
		}
	}

	name := string(cmp.Or(matching, absent))
	if name == "" || !isKey(username) {
		return
	}

	s := source{kind: "Secret", name: name, path: registriesPrefix + name, optional: matching == ""}
	if s.optional {
		t.noteAbsent(t.ct.position, s)
	} else {
		t.needKeys(name)
	}

	block := t.secretFor(s)
	b.Set("username", t.value(t.ct.position, block.item(username)))
	b.Set("password", t.value(t.ct.position, block.item(password)))
}
