# Like the command of the image wordpress.
cd /var/www/html
if [ ! -e wp-config.php ]; then
  cp -r /usr/share/wordpress/. .
  chown web wp-content
  cat >wp-config.php <<'PHP'
<?php
foreach (['DB_HOST', 'DB_NAME', 'DB_USER'] as $name) define($name, getenv("WORDPRESS_$name"));
define('DB_PASSWORD', file_get_contents(getenv('WORDPRESS_DB_PASSWORD_FILE')));
define('DISABLE_WP_CRON', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
PHP
fi
printf 'extension=%s\n' mysqlnd mysqli xml ctype >/tmp/php.ini
echo zend_extension=opcache >>/tmp/php.ini
cat >/tmp/apache.conf <<'CONF'
LoadModule mpm_prefork_module /usr/lib/apache2/modules/mod_mpm_prefork.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule php_module /usr/lib/apache2/modules/libphp.so
PHPIniDir /tmp
ServerName blog
Listen 80
User web
Group web
PidFile /tmp/apache.pid
ErrorLog "|/bin/cat"
DocumentRoot /var/www/html
<FilesMatch \.php$>
  SetHandler application/x-httpd-php
</FilesMatch>
CONF
exec apache2 -d /tmp -f /tmp/apache.conf -DFOREGROUND
