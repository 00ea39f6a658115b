"""A sweep tries a fault at every point. A Variant with `parts` divides it."""


def part(options, items):
    """Every Nth of them, from the Kth on, in the Kth of N parts."""
    number, count = options.part
    return list(items)[number - 1::count]


def cases(options, rows):
    """For parametrize_by: this part of rows that each have a name, a function and its arguments."""
    return {name: (case, arguments) for name, case, *arguments in part(options, rows)}
