package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/api"
)

// Build describes how to build an image with docker, podman or buildah.
type Build struct {
	Service    string
	Image      string   // its name in the job
	Named      bool     // the file sets Image, so a registry may have it
	Secret     string   // a secret variable that the builder's arguments would reveal, if any
	Kept       string   // an argument or a secret whose value only the cluster has, if any
	Context    string   // a directory or URL
	Dockerfile string   // "" for the builder's default
	Inline     string   // the text of the Dockerfile, if it has no file
	Flags      []string // further arguments of the builder
	Env        []string // NAME=value for the builder; these secrets would be visible to other users in Flags
}

// image returns the name of a service's image, and records how to build it.
func (c *converter) image(s *service) string {
	if s.Build == nil || s.Image != "" && s.PullPolicy == types.PullPolicyAlways {
		if s.Image == "" && c.in.Apply {
			c.refuse(s.Name+".provider", "is a program on the machine that runs Compose", "give the service an image")
		}
		return s.Image
	}

	b := Build{
		Service: s.Name, Image: cmp.Or(s.Image, c.defaultImage(s)),
		Context: s.Build.Context, Inline: c.variables.reveal(s.Build.DockerfileInline), Named: s.Image != "",
	}
	if file := s.Build.Dockerfile; file != "" && file != "Dockerfile" {
		b.Dockerfile = file
		if filepath.IsAbs(b.Context) && !filepath.IsAbs(file) {
			b.Dockerfile = filepath.Join(b.Context, file)
		}
	}
	b.Flags = buildFlags(s.Build)
	c.buildValues(s.Build, &b)

	if !c.in.Apply {
		c.noteBuild(b)
		return b.Image
	}

	if m := secretMarker.FindStringSubmatch(b.Context + b.Dockerfile + strings.Join(b.Flags, " ")); m != nil {
		b.Secret = m[1]
	}
	if i := slices.IndexFunc(b.Env, api.HasReference); i >= 0 {
		b.Kept, _, _ = strings.Cut(b.Env[i], "=")
	} else if api.HasReference(b.Inline) {
		b.Kept = "dockerfile_inline"
	}
	if !slices.ContainsFunc(c.builds, func(other Build) bool { return other.Image == b.Image }) {
		c.builds = append(c.builds, b)
	}
	return b.Image
}

func buildFlags(config *types.BuildConfig) (flags []string) {
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				flags = append(flags, flag, value)
			}
		}
	}

	add("--target", config.Target)
	add("--network", config.Network)
	add("--add-host", slices.Sorted(slices.Values(config.ExtraHosts.AsList(":")))...)
	add("--label", types.Mapping(config.Labels).Values()...)
	add("--build-context", config.AdditionalContexts.Values()...)
	for _, key := range config.SSH {
		add("--ssh", strings.TrimSuffix(key.ID+"="+key.Path, "="))
	}

	if config.NoCache {
		flags = append(flags, "--no-cache")
	}
	if config.Pull {
		flags = append(flags, "--pull")
	}
	return flags
}

// buildValues adds the arguments and secrets of a build.
func (c *converter) buildValues(config *types.BuildConfig, b *Build) {
	for _, arg := range sorted(config.Args) {
		switch value := config.Args[arg]; {
		case value == nil:
		case c.in.Apply && secretMarker.MatchString(*value):
			b.Env = append(b.Env, arg+"="+c.variables.reveal(*value))
		default:
			arg += "=" + secretMarker.ReplaceAllString(*value, "…")
		}
		b.Flags = append(b.Flags, "--build-arg", arg)
	}

	for _, use := range config.Secrets {
		secret := c.project.Secrets[use.Source]
		from := "src=" + secret.File
		if name := secret.Environment; name != "" {
			from = "env=" + name
			value, _ := c.variables.using(c.project.Environment.Resolve)(name)
			b.Env = append(b.Env, name+"="+c.variables.reveal(value))
		}
		b.Flags = append(b.Flags, "--secret", fmt.Sprintf("id=%s,%s", cmp.Or(use.Target, use.Source), from))
	}
}

// noteBuild adds a note with the commands that build and import an image.
func (c *converter) noteBuild(b Build) {
	words := []string{"docker build", "--tag", b.Image}
	text := "build and import the image before you run the job"
	switch {
	case b.Inline != "":
		words, text = append(words, "--file", "-"), text+"; pass dockerfile_inline on standard input"
	case b.Dockerfile != "":
		words = append(words, "--file", relative(".", b.Dockerfile))
	}

	for _, flag := range b.Flags {
		if strings.ContainsAny(flag, "= ") {
			flag = strconv.Quote(flag)
		}
		words = append(words, flag)
	}
	c.note(b.Service+".build", text, strings.Join(append(words, relative(".", b.Context)), " "),
		"docker save "+b.Image+" | drover image import -")
}
