"""The errors that stop a command."""


class Problem(Exception):
    """An error whose message tells the operator the cause and the cure. Each argument is one such message."""


class Refusal(Exception):
    """The problems because of which a command has changed nothing."""

    def __init__(self, problems: dict[str, list[str]]) -> None:
        super().__init__(*problems)
        # Each message, with the names of the steps that it has stopped.
        self.problems = problems
