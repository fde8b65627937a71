package templates

// unsupportedFuncs returns the consul-template functions that Drover does not support, each with the reason.
func unsupportedFuncs() map[string]string {
	all := map[string]string{
		"plugin":              "is not allowed because it runs a program on the node outside any task",
		"writeToFile":         "is not allowed; use a separate template for each file",
		"sprig_env":           "is not allowed because it reads the agent's environment; use env",
		"sprig_expandenv":     "is not allowed because it reads the agent's environment; use env",
		"sprig_getHostByName": "is not allowed because templates cannot make DNS queries",
	}
	for reason, names := range map[string][]string{
		"reads from Consul, which is not supported; specify the address directly":           {"node", "nodes"},
		"processes Consul responses, which is not supported; range over ls or tree instead": {"byKey", "explode"},
		"reads from Consul, which is not supported": {
			"connect", "datacenters", "partitions", "peerings", "exportedServices", "caRoots", "caLeaf", "byTag",
			"byMeta",
		},
		"requests a certificate from Vault, which is not supported; store the certificate in a variable": {"pkiCert"},
	} {
		for _, name := range names {
			all[name] = reason
		}
	}
	return all
}
