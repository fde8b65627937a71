// Package traefikfile parses the YAML and TOML files of a Traefik dynamic configuration into a state.TraefikConfig.
//
// It flattens each definition to the options that service tags would have, inlines the files that options refer to, and
// reports the parts that the ingress does not use. Package state interprets the options. It performs no I/O.
package traefikfile
