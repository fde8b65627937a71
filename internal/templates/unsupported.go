package templates

// absent are the functions that people know and that cannot work here, each with the reason.
func absent() map[string]string {
	all := map[string]string{
		"plugin":              "runs a program of the node outside of any task, which is not allowed",
		"writeToFile":         "is not allowed; write a template for each file",
		"sprig_env":           "would read the agent's environment; write env",
		"sprig_expandenv":     "would read the agent's environment; write env",
		"sprig_getHostByName": "is not allowed, because templates wait for no name server",
	}
	for reason, names := range map[string][]string{
		"reads from Consul, which is not supported; write the address":             {"node", "nodes"},
		"sorts what Consul answers, which is not supported; range over ls or tree": {"byKey", "explode"},
		"reads from Consul, which is not supported": {
			"connect", "datacenters", "partitions", "peerings", "exportedServices", "caRoots", "caLeaf", "byTag",
			"byMeta",
		},
		"has Vault make a certificate, which is not supported; put one into a variable": {"pkiCert"},
	} {
		for _, name := range names {
			all[name] = reason
		}
	}
	return all
}
