saved_definition() {
  (
    set +e
    if [ -f "$records/$1/definition" ]; then printf definition=; base64_line <"$records/$1/definition"; else describe_unit "$1"; fi
  ) | base64_line | tr -d '\n'
}
# Prints the instances "$@" in the shape of `docker inspect`.
print_instances() {
  comma=
  printf '['
  for instance; do
    printf '%s{"Id":"%s","Name":"/%s","State":{"Status":"%s"},' \
      "$comma" "$instance" "$(instance_name "$instance")" "$(instance_status "$instance")"
    printf '"HostConfig":{"RestartPolicy":{"Name":"%s"}},"Config":{"Hostname":"%s"},"Service":"%s"}' \
      "$(restart_policy "$instance")" "$(uname -n)" "$(saved_definition "$instance")"
    comma=,
  done
  echo ']'
}
