type = "iscsi"
name = "files"
