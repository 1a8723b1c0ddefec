"""Who uses which addresses, as the clients know it. The record never reads from ipamd, and survives a restore."""

from ipaddress import ip_network


class Record:
    def __init__(self):
        self.blocks, self.subnets = {}, set()
        self.log, self.violations = [], []

    def note(self, text):
        self.log.append(text.strip().replace("\n", "\n    "))

    def violation(self, kind, text):
        self.violations.append(f"{kind}: {text}")
        self.note(f"VIOLATION {kind}: {text}")

    def use(self, user, block, source=None):
        """The user got this block from the subnet `source`. Only that subnet and those around it may overlap the block."""
        block = ip_network(block)
        before = self.blocks.get(user)
        if before == block:
            return
        if before:
            self.violation("renumbered", f"{user} had {before}, and got {block}")
        for other in self.users_of(block):
            is_around = other in self.subnets and source and source.subnet_of(self.blocks[other])
            if other != user and not is_around:
                self.violation("two users", f"{user} got {block}, and {other} has {self.blocks[other]}")
        self.blocks[user] = block

    def use_subnet(self, user, block, source=None):
        self.use(user, block, source)
        self.subnets.add(user)

    def release(self, user):
        self.blocks.pop(user, None)
        self.subnets.discard(user)

    def users_of(self, block):
        return [user for user, held in self.blocks.items() if held.overlaps(block)]

    def hosts_in(self, block):
        return [user for user in self.users_of(ip_network(block)) if user not in self.subnets]
