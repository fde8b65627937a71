node=$(node_with 8080)
site=http://blog.example.test

request() { curl -sS --connect-to "::$node:8080" "$@"; }

# Calls a method of the XML-RPC API with the members of a struct.
call() {
  params=$(printf '<param><value>%s</value></param>' 1 admin "$PASSWORD" "<struct>$2</struct>")
  request -f $site/xmlrpc.php -d "<methodCall><methodName>$1</methodName><params>$params</params></methodCall>"
}
member() { echo "<member><name>$1</name><value>$2</value></member>"; }

setup() {
  request -f "$site/wp-admin/install.php?step=2" -d weblog_title=Blog -d user_name=admin -d admin_email=a@example.test \
    -d "admin_password=$PASSWORD" -d "admin_password2=$PASSWORD" | expect 'Success|Already Installed'
}

# An upload is a row in MariaDB, and a file that PHP writes and nginx serves.
put() {
  call wp.uploadFile "$(member name "w$1.txt"; member type text/plain; member bits "<base64>$(base64 <<<"$1")</base64>")" |
    expect attachment_id
}
list() {
  files=$(call wp.getMediaLibrary "$(member number 10000)" | grep -o "$site/[^<]*\.txt" | sort -u)
  request -w '\n' $files
}
