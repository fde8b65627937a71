package traefikfile

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Include returns the text of the file at path, which an option in the named configuration file refers to.
type Include func(file, path string) (string, error)

// parser parses the files of one configuration.
type parser struct {
	config     *state.TraefikConfig
	include    Include
	file       string // the current file
	warnings   []string
	size       int             // bytes of all definitions so far
	skipVerify map[string]bool // by the name of a serversTransport
}

// Parse returns the configuration that the given files define, without a name. files maps paths to texts. Each warning
// describes a part that is not used.
func Parse(files map[string]string, include Include) (config *state.TraefikConfig, warnings []string, err error) {
	total, tomlKeys, tomlCost := 0, 0, 0
	for name, text := range files {
		total += len(name) + len(text)
		if strings.EqualFold(path.Ext(name), ".toml") {
			keys := strings.Count(text, "=") + strings.Count(text, "[")
			tomlKeys += keys
			tomlCost += keys * (keys + strings.Count(text, "."))
		}
	}
	switch {
	case len(files) == 0:
		return nil, nil, errors.New("the configuration has no files")
	case tomlKeys > maxTOMLKeys:
		return nil, nil, fmt.Errorf("the TOML files have %d keys, tables and lists, the limit is %d", tomlKeys,
			maxTOMLKeys)
	case tomlCost > maxTOMLCost:
		return nil, nil, errors.New("the TOML files have too many dotted keys; split them into smaller files")
	case total > state.MaxTraefikConfigBytes:
		return nil, nil, fmt.Errorf("the files have %d bytes, the limit is %d", total, state.MaxTraefikConfigBytes)
	}
	p := &parser{include: include, skipVerify: map[string]bool{}, config: &state.TraefikConfig{Files: files}}
	for _, p.file = range slices.Sorted(maps.Keys(files)) {
		if err := p.parseFile(files[p.file]); err != nil {
			return nil, nil, fmt.Errorf("%.256s: %w", p.file, err)
		}
	}
	p.finishServices()
	if c := p.config; len(c.Middlewares)+len(c.TCPMiddlewares)+len(c.TLSOptions) == 0 {
		p.warnings = append(p.warnings, "the configuration defines no middlewares and no TLS options")
	}
	return p.config, p.warnings, nil
}

func (p *parser) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, p.file+": "+fmt.Sprintf(format, args...))
}

func (p *parser) parseFile(text string) error {
	if !IsConfigFile(p.file) {
		return errors.New("the name must end in .yml, .yaml or .toml")
	}
	root, more, err := decode(p.file, text)
	if err != nil {
		return err
	}
	if more {
		p.warnf("only the first YAML document is used")
	}
	top, ok := entries(root)
	if !ok {
		return errors.New("expected a Traefik dynamic configuration, with keys such as http and tls")
	}
	for _, protocol := range slices.Sorted(maps.Keys(top)) {
		sections, ok := entries(top[protocol])
		if !ok || protocol != "http" && protocol != "tcp" && protocol != "udp" && protocol != "tls" {
			p.warnf("%.64s is not used: it is not part of a dynamic configuration", protocol)
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(sections)) {
			if err := p.parseSection(protocol+"."+name, sections[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *parser) parseSection(section string, v any) error {
	all, isMap := entries(v)
	into := map[string]*state.TraefikDefinitions{"http.middlewares": &p.config.Middlewares,
		"tcp.middlewares": &p.config.TCPMiddlewares, "tls.options": &p.config.TLSOptions,
		"http.services": &p.config.Services}[section]
	if into == nil {
		p.reportSection(section, all)
		return nil
	}
	if !isMap {
		return fmt.Errorf("%s must map names to definitions", section)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if _, defined := (*into)[name]; defined {
			p.warnf("%s.%s is not used: an earlier file defines it", section, name)
			continue
		}
		options, err := p.parseDefinition(section, name, all[name])
		if err != nil {
			return fmt.Errorf("%s.%.128s: %w", section, name, err)
		}
		if *into == nil {
			*into = state.TraefikDefinitions{}
		}
		(*into)[name] = options
	}
	return nil
}

// reportSection warns about a section that defines nothing which routes can refer to.
func (p *parser) reportSection(section string, all map[string]any) {
	const maxNamed = 10
	names := slices.Sorted(maps.Keys(all))
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "…")
	}
	listed := strings.Join(names, ", ")
	switch _, kind, _ := strings.Cut(section, "."); {
	case section == "http.serverstransports":
		for _, name := range slices.Sorted(maps.Keys(all)) {
			options, _ := entries(all[name])
			p.skipVerify[name] = scalar(options["insecureskipverify"]) == "true"
			delete(options, "insecureskipverify")
			if len(options) > 0 || !p.skipVerify[name] {
				p.warnf("%s.%s is not used: the ingress does not verify backends, and has its own timeouts", section,
					name)
			}
		}
	case kind == "routers" || kind == "services":
		if listed != "" {
			p.warnf("%s is not used (%s): only the services of jobs have routes", section, listed)
		}
	case kind == "certificates" || kind == "stores":
		p.warnf("%s is not used: list certificate files in the ingress block of the agents' configuration", section)
	default:
		p.warnf("%.64s is not used", section)
	}
}

func (p *parser) parseDefinition(section, name string, v any) (map[string]string, error) {
	fields, ok := entries(v)
	if !ok {
		return nil, errors.New("expected a mapping of options")
	}
	if section == "http.services" {
		return p.parseService(fields), nil
	}
	options := map[string]string{}
	p.size += len(name)
	for key, value := range fields {
		if err := p.flatten(options, key, value); err != nil {
			return nil, err
		}
	}
	for key, value := range options {
		if strings.Contains(strings.ToUpper(name+key+value), templated) {
			return map[string]string{"go templating": ""}, nil // an unsupported option, which closes its routes
		}
	}
	return options, p.inline(options)
}

// parseService returns the options with which a service can serve error pages.
func (p *parser) parseService(fields map[string]any) map[string]string {
	balancer, _ := entries(fields["loadbalancer"])
	transport, _, _ := strings.Cut(strings.ToLower(scalar(balancer["serverstransport"])), "@")
	options := map[string]string{"passhostheader": scalar(balancer["passhostheader"]), "serverstransport": transport,
		"file": p.file}
	if servers, _ := balancer["servers"].([]any); len(servers) > 0 {
		first, _ := entries(servers[0])
		if url := scalar(first["url"]); !strings.Contains(url, templated) {
			options["url"] = url
		}
		if len(servers) > 1 {
			options["more"] = "true"
		}
	}
	return options
}

// finishServices applies the serversTransports, and warns about the services that no errors middleware names.
func (p *parser) finishServices() {
	used := map[string]bool{}
	for _, options := range p.config.Middlewares {
		used[strings.TrimSuffix(strings.ToLower(options["errors.service"]), "@file")] = true
	}
	unused := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.config.Services)) {
		s := p.config.Services[name]
		p.file = s["file"]
		if !used[name] {
			unused[p.file] = append(unused[p.file], name)
		} else if s["more"] != "" {
			p.warnf("http.services.%s: only the first server is used", name)
		}
		p.config.Services[name] = map[string]string{"url": s["url"], "passhostheader": s["passhostheader"],
			"insecureskipverify": fmt.Sprint(p.skipVerify[s["serverstransport"]])}
	}
	for _, p.file = range slices.Sorted(maps.Keys(unused)) {
		p.warnf("http.services is not used (%s): only errors middlewares can refer to these services",
			strings.Join(unused[p.file], ", "))
	}
}

// inline replaces the paths in a definition's options with the contents of their files.
func (p *parser) inline(options map[string]string) error {
	for _, option := range []string{"basicauth.usersfile", "clientauth.cafiles", "forwardauth.tls.ca",
		"forwardauth.tls.cert", "forwardauth.tls.key"} {
		var texts []string
		for text := range strings.SplitSeq(options[option], ",") {
			if text = strings.TrimSpace(text); text == "" {
				continue
			}
			if path := text; !strings.Contains(path, "\n") { // otherwise it is already the content
				var err error
				if text, err = p.include(p.file, path); err != nil {
					return fmt.Errorf("%s: read %.256s: %w", option, path, err)
				}
				if strings.TrimSpace(text) == "" {
					return fmt.Errorf("%s: %.256s is empty", option, path)
				}
			}
			if p.size += len(text); p.size > state.MaxTraefikConfigBytes {
				return errTooLarge
			}
			texts = append(texts, text)
		}
		if texts != nil {
			options[option] = strings.Join(texts, "\n")
		}
	}
	if cert := options["forwardauth.tls.cert"]; cert != "" {
		if _, err := tls.X509KeyPair([]byte(cert), []byte(options["forwardauth.tls.key"])); err != nil {
			return fmt.Errorf("forwardauth.tls.cert and key: %w", err)
		}
	}
	if text, has := options["basicauth.usersfile"]; has {
		delete(options, "basicauth.usersfile")
		options["basicauth.users"] = strings.Trim(usersIn(text)+","+options["basicauth.users"], ",")
	}
	return nil
}

// usersIn returns the entries of an htpasswd file, separated by commas.
func usersIn(text string) string {
	var users []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			users = append(users, line)
		}
	}
	return strings.Join(users, ",")
}
