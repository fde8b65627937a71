package compose

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs/credentials"
	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// With Input.Apply, the job reads its secrets from cluster variables. Each service has its own, because a task can read
// all items of a variable. They never change, so other values make another version of the job.

// The labels of a task's secret blocks.
const (
	secretLabel  = "env"
	envFileLabel = "env_file"
)

// envFileMark starts the placeholders for items of the block envFileLabel. No identifier starts with a digit.
const envFileMark = "0"

// minCopiedSecret is the length from which a secret is searched for in other values.
const minCopiedSecret = 4

// versionedPath returns the placeholder for the path of a variable in Result.Values.
func (c *converter) versionedPath(kind, name string) string {
	return fmt.Sprintf("%snew-%.4x", deploy.EnvFilePrefix(c.project.Name), sha256.Sum256([]byte(kind+" "+name)))
}

// passwordPath returns the path of the variable with the passwords that the Compose files insert into a service.
func (c *converter) passwordPath(service string) string { return c.versionedPath(secretLabel, service) }

// store adds an item to a variable, and returns its name, which differs from name if that has another value.
func (c *converter) store(at, path, name, value string) string {
	if c.values[path] == nil {
		c.values[path] = map[string]string{}
	}
	name = addUnique(c.values[path], name, value)

	size := 0
	for name, value := range c.values[path] {
		size += len(name) + len(value)
	}
	if size > state.MaxVariableBytes {
		c.refuse(at, fmt.Sprintf("a variable with its secrets would exceed %d KiB", state.MaxVariableBytes>>10),
			"put large files in a volume")
	}
	if err := state.CheckVariablePath(path); err != nil {
		c.refuse(at, "its secrets cannot be stored: "+err.Error(), "rename it")
	}
	return name
}

// storePasswords moves the passwords of each service to its variable. Afterward, their placeholders name the items.
func (c *converter) storePasswords(services []string) {
	for _, name := range services {
		c.storeService(name)
	}
	for _, key := range sorted(c.project.Volumes) {
		c.refuseSecret("volumes."+key+".name", c.project.Volumes[key].Name)
	}
}

func (c *converter) storeService(name string) {
	s := c.project.Services[name]
	fromFiles := c.envFileValues(s)
	c.storeEnvironment(&s)

	s.Entrypoint, s.Command = c.splitAgain(name+".entrypoint", s.Entrypoint), c.splitAgain(name+".command", s.Command)
	c.project.Services[name] = s

	commands := [][]string{s.Entrypoint, s.Command}
	if s.HealthCheck != nil {
		commands = append(commands, s.HealthCheck.Test)
	}
	for _, words := range commands {
		for i := range words {
			words[i] = c.storeMarked(name, words[i])
		}
	}

	c.storeEnvFiles(s, fromFiles)
	c.omitSecretLabels(&s)
	c.refuseVisibleSecrets(s)
}

// storeMarked stores the secrets whose placeholders are in text.
func (c *converter) storeMarked(service, text string) string {
	return secretMarker.ReplaceAllStringFunc(text, func(marked string) string {
		name := secretMarker.FindStringSubmatch(marked)[1]
		return placeholder(c.store(service, c.passwordPath(service), name, c.variables.reveal(marked)))
	})
}

// storeEnvironment stores the passwords in a service's environment, except those that the Compose files spell out.
func (c *converter) storeEnvironment(s *types.ServiceConfig) {
	// An env_file can build a value from one of its own passwords, which have no placeholders.
	var known []string
	for name, value := range s.Environment {
		if value != nil && c.variables.imported[[2]string{s.Name, name}] && credentials.IsWhole(name, *value) {
			known = append(known, *value)
		}
	}

	for _, name := range sorted(s.Environment) {
		isVersioned := c.variables.fromFile[[2]string{s.Name, name}]
		if s.Environment[name] == nil || isVersioned {
			continue
		}

		value := *s.Environment[name]
		plain := c.variables.reveal(value)
		copies := slices.ContainsFunc(known, func(secret string) bool {
			return len(secret) >= minCopiedSecret && strings.Contains(plain, secret)
		})
		secret := copies || hasPassword(name, value)
		if key := [2]string{s.Name, name}; (secret && c.variables.imported[key]) || c.variables.private[key] {
			value = placeholder(c.store(s.Name, c.passwordPath(s.Name), identifier(name), plain))
			if use := c.variables.uses[name]; use != nil && use.passed && !hasPassword(name, plain) {
				use.copied = true
			}
		} else {
			value = c.storeMarked(s.Name, value)
		}
		s.Environment[name] = &value
	}
}

// envFileValues returns the values that a service gets from its env_file entries, except empty ones.
func (c *converter) envFileValues(s types.ServiceConfig) map[string]string {
	values := map[string]string{}
	for name, value := range s.Environment {
		if c.variables.fromFile[[2]string{s.Name, name}] && *value != "" {
			values[name] = c.variables.reveal(*value)
		}
	}
	return values
}

// storeEnvFiles stores the values of a service's env files.
func (c *converter) storeEnvFiles(s types.ServiceConfig, values map[string]string) {
	path := c.versionedPath(envFileLabel, s.Name)
	for _, name := range sorted(values) {
		item := c.store(s.Name, path, identifier(name), values[name])
		s.Environment[name] = new(placeholder(envFileMark + item))
	}
}

// omitSecretLabels removes the labels that contain secrets, except those that may protect a route.
func (c *converter) omitSecretLabels(s *types.ServiceConfig) {
	for _, name := range sorted(s.Labels) {
		forProxy := strings.HasPrefix(name, "traefik.") || strings.HasPrefix(name, "caddy")
		if !forProxy && secretMarker.MatchString(s.Labels[name]) {
			delete(s.Labels, name)
			c.note(s.Name+".labels", name+" is omitted: it contains a secret, and labels are visible in the job")
		}
	}
}

// refuseVisibleSecrets refuses secrets in the keys that a node does not interpolate.
func (c *converter) refuseVisibleSecrets(s types.ServiceConfig) {
	const storedOrUnused = "environment entrypoint command healthcheck pre_stop post_start pre_start build develop " +
		"logging annotations"

	var keys map[string]any
	text, err := yaml.Marshal(s)
	if err == nil {
		err = yaml.Unmarshal(text, &keys)
	}
	if err != nil {
		c.refuse(s.Name, "cannot be checked for secrets", "convert the project with `drover convert`")
	}

	for _, key := range sorted(keys) {
		if !slices.Contains(strings.Fields(storedOrUnused), key) && !strings.HasPrefix(key, "x-") {
			c.refuseSecret(s.Name+"."+key, fmt.Sprint(keys[key]))
		}
	}
}

// refuseSecret refuses a key that is visible in the job if its value contains a secret.
func (c *converter) refuseSecret(at, value string) {
	switch found := secretMarker.FindString(value); {
	case c.variables.hasEncrypted(found):
		c.refuse(at, found+" is encrypted, and this key is visible in the job", unencryptedAdvice)
	case found != "":
		c.refuse(at, found+" looks like a secret, and this key is visible in the job",
			"if the value is not secret, rename the variable or write the value in the Compose file")
	}
}

// secretBlock gives a task the variables with its passwords and the values of its env files.
func (c *converter) secretBlock(s *service, task *body) {
	add := func(label, path string) {
		if c.values[path] != nil {
			b := task.Block("secret", label)
			b.Set("path", path)
			b.Set("optional", false)
		}
	}
	add(secretLabel, c.passwordPath(s.Name))
	add(envFileLabel, c.versionedPath(envFileLabel, s.Name))
}

// withSecrets replaces the placeholders for secrets with the items of the task's secret blocks.
func withSecrets(text string) string {
	return secretMarker.ReplaceAllStringFunc(text, func(marked string) string {
		label := secretLabel
		item, ofEnvFile := strings.CutPrefix(secretMarker.FindStringSubmatch(marked)[1], envFileMark)
		if ofEnvFile {
			label = envFileLabel
		}
		return hclgen.Interpolate(state.SecretPrefix + label + "." + item)
	})
}
