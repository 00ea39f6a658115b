"""Parts of ClickHouse's configuration."""

# For release 18.16.
SERVER = """<yandex>
<logger><level>error</level><console>1</console></logger>
<listen_host>127.0.0.1</listen_host><http_port>{http}</http_port>
<interserver_http_host>127.0.0.1</interserver_http_host><interserver_http_port>{peers}</interserver_http_port>
<path>{directory}/</path><mark_cache_size>5368709120</mark_cache_size>
<profiles><default/></profiles><quotas><default/></quotas>
<users><default><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>
</default></users>
{more}</yandex>"""


def zookeeper(hosts, secure=False, **settings):
    """The element of that name. Settings that are None are left out."""
    nodes = ("<node><host>%s</host><port>%s</port><secure>%d</secure></node>" % (*host.split(":"), secure)
             for host in hosts.split(","))
    rest = (f"<{key}>{value}</{key}>" for key, value in settings.items() if value is not None)
    return "<zookeeper>%s</zookeeper>" % "".join([*nodes, *rest])
