# Like the command of the image nginx.
mkdir -p /var/lib/nginx
cat >/tmp/nginx.conf <<'CONF'
daemon off;
user web;
pid /tmp/nginx.pid;
events {}
http {
  access_log off;
  include /etc/nginx/conf.d/*.conf;
}
CONF
exec nginx -e stderr -c /tmp/nginx.conf
