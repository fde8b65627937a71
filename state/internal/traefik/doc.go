// Package traefik interprets the options of Traefik's service tags and dynamic configuration. It defines and parses
// the middlewares that need no cluster state, recognizes unsupported options that may restrict access, and translates
// Traefik v1 options to their current names. Package state builds the routes.
package traefik
