package templates

// unsupportedNames returns the consul-template functions that Drover does not support.
func unsupportedNames() []string {
	return []string{
		"plugin", "writeToFile", "sprig_env", "sprig_expandenv", "sprig_getHostByName", "expandenv", "getHostByName",
		"partitions", "peerings", "exportedServices", "importedServices", "caRoots", "caLeaf", "pkiCert",
	}
}

// unsupportedReason returns why a function is not supported, or "" if it is.
func unsupportedReason(name string) string {
	switch name {
	case "plugin":
		return "is not allowed because it runs a program on the node outside any task"
	case "writeToFile":
		return "is not allowed; use a separate template for each file"
	case "sprig_env", "sprig_expandenv", "expandenv":
		return "is not allowed because it reads the agent's environment; use env"
	case "sprig_getHostByName", "getHostByName":
		return "is not allowed because templates cannot make DNS queries"
	case "partitions", "peerings", "exportedServices", "importedServices":
		return "reads Consul's partitions and peers, which is not supported"
	case "caRoots", "caLeaf":
		return "requests a certificate from Consul, which is not supported; store the certificate in a variable"
	case "pkiCert":
		return "requests a certificate from Vault, which is not supported; store the certificate in a variable"
	}
	return ""
}
