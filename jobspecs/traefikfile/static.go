package traefikfile

// Settings returns the contents of a static configuration file by the lower-case names of Traefik's flags, such as
// "entrypoints.web.address". The extension of name selects the format.
func Settings(name, text string) (map[string]string, error) {
	root, _, err := decode(name, text)
	if err != nil {
		return nil, err
	}

	top, _ := entries(root) // any other value has no settings
	p, settings := &parser{}, map[string]string{}
	for key, value := range top {
		if err := p.flatten(settings, key, value); err != nil {
			return nil, err
		}
	}
	return settings, nil
}
