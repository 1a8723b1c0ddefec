"""Tables of hosts and of subnets, for the address plan of test_paste_agreement.py."""

import csv
import io

NAMES = ["web", "db", "Müller PC", "nas.example.org", "Mail.Example.org", "printer", "free", "cam_1", "ap (hall)", ""]
NOTES = ["", "", "2 floor printers", "spare, tested", "unused", '19" rack', "n/a", "Köln; 5 €", "-"]
STATES = ["", "used", "Reserved", "Free", "frei", "offline"]
OWNERS = ["", "", "it", "Team A/Jörg"]
VLANS = ["", "10", "20", "300"]
ODD_CELLS = (
    "10.1.0.30|10.1.0.30/31|10.1.0.20/21|10.1.0.0|10.1.0.0/24|10.1.30.0/24|10.1.0.40 (old)|10.1.0.x|10.1.0.9-10.1.1.9|.41|45|/25|"
    "was 10.1.0.42|192.0.2.1|2001:db8:1::99|fe80::1|255.255.0.0|#REF!|#N/A|1.01E+08|'007|'=1|yes|x|no|Available|DHCP|"
    'pool start|Subnet|IP|Name|😀|a/ b//c|a - b|"quoted" text|02:00:5e:10:00:01|a.example.org|30.0|12:30:45|(incomplete)'
)


def hosts(random, odd_cells):
    def row():
        # Few addresses and names, so that they repeat.
        subnet, host = random.choice([0, 1]), random.randint(1, 24)
        address = f"10.1.{subnet}.{host}"
        first = next(range_starts)
        ranges = [f"10.1.{subnet}.{first}-10.1.{subnet}.{first + 11}", f"10.1.{subnet}.{first} - {first + 5}"]
        mac = random.choice(["", "02:00:5e:10:00:{:02x}", "02-00-5E-10-00-{:02X}", "0200.5e10.00{:02x}"]).format(host)
        return {
            ("IP", "IP Address", "IPv4", "IP-Adresse"): random.choice([address] * 6 + [f"{address}/24", *ranges, ""]),
            ("Name", "Hostname", "Device"): random.choice(NAMES),
            ("IPv6",): random.choice(["", f"2001:db8:1::{host:x}"]),
            ("DNS Name", "FQDN"): random.choice(["", f"h{host}.example.org"]),
            ("MAC", "MAC Address", "Physical Address"): mac,
            ("Netmask", "Mask"): random.choice(["255.255.255.0", "24", "/24"]),
            ("Gateway",): f"10.1.{subnet}.1",
            ("Status", "State"): random.choice(STATES),
            ("Comment", "Notes", "Bemerkung"): random.choice(NOTES),
            ("Owner", "Contact"): random.choice(OWNERS),
            ("VLAN", "VLAN ID"): random.choice(VLANS),
            ("Serial",): random.choice(["", "A1", "77"]),
        }

    range_starts = iter(range(14, 190, 14))
    return table(random, [row() for _ in range(8)], odd_cells)


def subnets(random, odd_cells):
    def row(third):
        return {
            ("Subnet", "Network", "Prefix", "Netz"): f"10.1.{third}.0/{24 + third % 3}",
            ("Name", "Bezeichnung"): random.choice([*NAMES, "office"]),
            ("VLAN", "VLAN ID"): random.choice(VLANS),
            ("Gateway", "Default Gateway", "GW"): random.choice(["", f"10.1.{third}.1", f"10.1.{third}.62"]),
            ("Description", "Purpose"): random.choice(NOTES),
            ("Status",): random.choice(STATES),
            ("Owner",): random.choice(OWNERS),
            ("Site", "Standort"): random.choice(["", "Berlin"]),
        }

    return table(random, [row(random.randint(8, 20)) for _ in range(5)], odd_cells)


def table(random, rows, odd_cells):
    """The first column and some others in any order, as a spreadsheet copies or saves them."""
    first, *others = rows[0]
    has_headings = random.random() < 0.8
    if not has_headings:
        others = [column for column in others if column[0] in ("Name", "MAC", "Comment", "Description")]
    columns = [first, *(column for column in others if random.random() < 0.6)]
    random.shuffle(columns)
    lines = [[row[column] for column in columns] for row in rows]
    if has_headings:
        title = random.choice([[], [["Address plan"], []]])
        lines = [*title, [random.choice(column) for column in columns], *lines]
    for _ in range(odd_cells):
        line = random.choice(lines[-len(rows) :])
        line[random.randrange(len(line))] = random.choice(ODD_CELLS.split("|"))
    lines += random.choice([[], [[f"Total: {len(rows)}"]]])
    text = io.StringIO()
    csv.writer(text, delimiter=random.choice("\t\t,;")).writerows(line if any(line) else [] for line in lines)
    return text.getvalue()
